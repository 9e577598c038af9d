// The least that a replicated, durable write can cost on this machine: a leader, two followers and a load on loopback,
// one thread each. There is no consensus, checksum, session or state, only the messages and a direct write with
// fdatasync on all three. The leader responds when it and one follower have flushed. bench/parts/floor.py builds and runs it.
//
//     floor DIR PORT CALLERS CONNECTIONS VALUE_BYTES SECONDS     prints writes a second
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum {
    OVERHEAD_BYTES = 64, // of a request, beside its value
    RESPONSE_BYTES = 24,
    BLOCK_BYTES = 4096,
    FILL_BYTES = 1 << 20,
    FILE_BYTES = 64 << 20,
    CALLERS_MAX = 4096,
};

static size_t request_bytes, buffer_bytes;
static char *buffer;
static int log_file;
static off_t log_end;

static void must(int holds, const char *what) {
    if (holds) return;
    perror(what);
    exit(1);
}

static double now_s(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static size_t whole_blocks(size_t bytes) { return (bytes + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES; }

static int without_delay(int connection) {
    int on = 1;
    must(connection >= 0 && setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "socket");
    return connection;
}

static int dial(const struct sockaddr_in *leader) {
    int connection = without_delay(socket(AF_INET, SOCK_STREAM, 0));
    must(connect(connection, (const struct sockaddr *)leader, sizeof *leader) == 0, "connect");
    return connection;
}

// A failure means that the load has ended.
static void send_all(int connection, const void *bytes, size_t length) {
    for (size_t at = 0; at < length;) {
        ssize_t sent = write(connection, (const char *)bytes + at, length - at);
        if (sent <= 0) exit(1);
        at += sent;
    }
}

static void watch(int poller, int connection, int number) {
    struct epoll_event event = {EPOLLIN, {.u32 = number}};
    must(epoll_ctl(poller, EPOLL_CTL_ADD, connection, &event) == 0, "epoll");
}

// The file is filled first, so that a flush changes no metadata.
static void open_log(const char *folder, int node) {
    char path[4096];
    snprintf(path, sizeof path, "%s/floor%d", folder, node);
    must((log_file = open(path, O_CREAT | O_WRONLY | O_DIRECT, 0600)) >= 0 && unlink(path) == 0, path);
    memset(buffer, 0, buffer_bytes);
    for (off_t at = 0; at < FILE_BYTES; at += FILL_BYTES)
        must(pwrite(log_file, buffer, FILL_BYTES, at) == FILL_BYTES, path);
    must(fsync(log_file) == 0, path);
}

static void flush_log(size_t bytes) {
    bytes = whole_blocks(bytes);
    if (log_end + bytes > FILE_BYTES) log_end = 0;
    must(pwrite(log_file, buffer, bytes, log_end) == (ssize_t)bytes && fdatasync(log_file) == 0, "flush");
    log_end += bytes;
}

// Confirms with the number of bytes that are durable.
static void follow(int leader) {
    for (long durable = 0, bytes; (bytes = read(leader, buffer, buffer_bytes)) > 0;) {
        flush_log(bytes);
        durable += bytes;
        send_all(leader, &durable, sizeof durable);
    }
}

// Waits until one follower has confirmed all that was sent.
static void await_follower(const int followers[2], long sent) {
    for (long confirmed = 0; confirmed < sent;) {
        struct pollfd both[2] = {{followers[0], POLLIN, 0}, {followers[1], POLLIN, 0}};
        poll(both, 2, -1);
        for (int i = 0; i < 2; i++) {
            if (!both[i].revents) continue;
            long marks[512], count = read(followers[i], marks, sizeof marks) / (long)sizeof *marks;
            if (count <= 0) exit(1);
            if (marks[count - 1] > confirmed) confirmed = marks[count - 1];
        }
    }
}

static void lead(int listener, int connections) {
    int followers[2], clients[CALLERS_MAX], poller = epoll_create1(0);
    size_t unanswered_bytes[CALLERS_MAX] = {0};
    struct epoll_event ready[CALLERS_MAX];
    for (int i = 0; i < 2; i++) followers[i] = without_delay(accept(listener, NULL, NULL));
    for (int i = 0; i < connections; i++) watch(poller, clients[i] = without_delay(accept(listener, NULL, NULL)), i);
    for (long sent = 0;;) {
        size_t batch_bytes = 0;
        int count = epoll_wait(poller, ready, CALLERS_MAX, -1);
        for (int i = 0; i < count; i++) {
            ssize_t bytes = read(clients[ready[i].data.u32], buffer + batch_bytes, buffer_bytes - batch_bytes);
            if (bytes <= 0) return;
            unanswered_bytes[ready[i].data.u32] += bytes;
            batch_bytes += bytes;
        }
        for (int i = 0; i < 2; i++) send_all(followers[i], buffer, batch_bytes);
        flush_log(batch_bytes);
        await_follower(followers, sent += batch_bytes);
        for (int i = 0; i < count; i++) {
            int client = ready[i].data.u32;
            send_all(clients[client], buffer, unanswered_bytes[client] / request_bytes * RESPONSE_BYTES);
            unanswered_bytes[client] %= request_bytes;
        }
    }
}

// Each caller has one request outstanding. Returns writes a second.
static double load(const struct sockaddr_in *leader, int callers, int connections, double seconds) {
    int links[CALLERS_MAX], poller = epoll_create1(0);
    size_t received_bytes[CALLERS_MAX] = {0};
    struct epoll_event ready[CALLERS_MAX];
    for (int i = 0; i < connections; i++) watch(poller, links[i] = dial(leader), i);
    for (int i = 0; i < connections; i++) send_all(links[i], buffer, (callers + i) / connections * request_bytes);
    long writes = 0;
    double begin = now_s();
    while (now_s() < begin + seconds) {
        int count = epoll_wait(poller, ready, CALLERS_MAX, 1000);
        for (int i = 0; i < count; i++) {
            int link = ready[i].data.u32;
            ssize_t bytes = read(links[link], buffer, buffer_bytes);
            must(bytes > 0, "the leader has ended");
            size_t responses = (received_bytes[link] += bytes) / RESPONSE_BYTES;
            received_bytes[link] %= RESPONSE_BYTES;
            writes += responses;
            send_all(links[link], buffer, responses * request_bytes);
        }
    }
    return writes / (now_s() - begin);
}

// Returns when the node has its file. The leader comes first, so that the followers' connections precede the load's.
static void start_node(int node, const char *folder, int listener, const struct sockaddr_in *leader, int connections) {
    int started[2];
    must(pipe(started) == 0, "pipe");
    if (fork() == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        open_log(folder, node);
        int link = node == 0 ? -1 : dial(leader);
        send_all(started[1], "", 1);
        if (node == 0) lead(listener, connections);
        else follow(link);
        exit(0);
    }
    close(started[1]);
    if (read(started[0], buffer, 1) != 1) exit(1); // the node has said why
}

int main(int argc, char **argv) {
    int callers = argc == 7 ? atoi(argv[3]) : 0, connections = argc == 7 ? atoi(argv[4]) : 0;
    if (connections < 1 || connections > callers || callers > CALLERS_MAX) {
        fprintf(stderr, "usage: floor DIR PORT CALLERS(1..%d) CONNECTIONS VALUE_BYTES SECONDS\n", CALLERS_MAX);
        return 2;
    }
    request_bytes = atoi(argv[5]) + OVERHEAD_BYTES;
    buffer_bytes = whole_blocks(callers * request_bytes) + FILL_BYTES;
    must((buffer = aligned_alloc(BLOCK_BYTES, buffer_bytes)) != NULL, "memory");

    struct sockaddr_in leader = {AF_INET, htons(atoi(argv[2])), {htonl(INADDR_LOOPBACK)}, {0}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    must(bind(listener, (struct sockaddr *)&leader, sizeof leader) == 0, "bind");
    must(listen(listener, CALLERS_MAX) == 0, "listen");
    for (int node = 0; node < 3; node++) start_node(node, argv[1], listener, &leader, connections);
    printf("%.0f\n", load(&leader, callers, connections, atof(argv[6])));
}
