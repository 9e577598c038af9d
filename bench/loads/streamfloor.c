// The least that a replicated stream can cost on this machine: three processes receive each batch, checksum it, write it once
// and flush it. The leader responds when a majority has flushed. It speaks enough of Kafka's protocol for stream.c, with one
// partition, and checksums what it reads for a replay. There is no consensus, state or recovery. For Linux on x64.
//   streamfloor DIR PORT    prints the three process ids when it serves
#define _GNU_SOURCE
#pragma GCC target("sse4.2")
#include <arpa/inet.h>
#include <endian.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <nmmintrin.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { BLOCK = 4096, HUGE_PAGE = 2 << 20, RING = 32 << 20, WINDOW = 8 << 20, SEGMENT = 64 << 20, BATCHES = 1 << 20 };
enum { PRODUCE = 0, FETCH = 1, METADATA = 3, VERSIONS = 18, HEAD = 512, RECORD_COUNT_AT = 57, LIMIT_SECONDS = 600 };
struct batch { long offset, position; int client, correlation; };
struct bytes { char *start, *at; };

static char *folder, *ring, topic[256];
// Node 0 leads.
static int node, port, log_file, read_file, links[3];
// Positions in the stream of batches.
static long received, committed, durable[3];
static struct batch batches[BATCHES];
static int batch_count, answered;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER, append_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t arrived = PTHREAD_COND_INITIALIZER, advanced = PTHREAD_COND_INITIALIZER;
static volatile long checksums;

static void must(int ok, const char *what) {
    if (ok) return;
    perror(what);
    exit(1);
}

static long least(long a, long b) { return a < b ? a : b; }
static int take(int link, void *into, long length) { return length == 0 || recv(link, into, length, MSG_WAITALL) == length; }
static void give(int link, const void *from, long length, int flags) { send(link, from, length, flags | MSG_NOSIGNAL); }

static int no_delay(int link) {
    int on = 1;
    setsockopt(link, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    return link;
}

static void spawn(void *(*work)(void *), long argument) {
    pthread_t thread;
    pthread_create(&thread, NULL, work, (void *)argument);
}

// Costs what CRC-32C costs. The three lanes are not combined, so the value means nothing.
static void checksum(const char *bytes, long length) {
    const unsigned long *words = (const void *)bytes;
    unsigned long a = 0, b = 0, c = 0;
    for (long i = 0; i + 3 <= length / 8; i += 3) {
        a = _mm_crc32_u64(a, words[i]);
        b = _mm_crc32_u64(b, words[i + 1]);
        c = _mm_crc32_u64(c, words[i + 2]);
    }
    checksums ^= a ^ b ^ c;
}

static long get(struct bytes *from, int length) {
    long value = (signed char)*from->at++;
    while (--length) value = value * 256 + (unsigned char)*from->at++;
    return value;
}

static void put(struct bytes *to, int length, long value) {
    while (length--) *to->at++ = value >> 8 * length;
}

static void put_text(struct bytes *to, const char *text) {
    put(to, 2, strlen(text));
    to->at = stpcpy(to->at, text);
}

static void skip_text(struct bytes *from) {
    long length = get(from, 2);
    if (length > 0) from->at += length;
}

// A list of one topic with one partition, up to the fields of that partition.
static void skip_partition(struct bytes *from) {
    from->at += 4;
    skip_text(from);
    from->at += 8;
}

static void put_partition(struct bytes *to) {
    put(to, 4, 1);
    put_text(to, topic);
    put(to, 4, 1);
    put(to, 6, 0); // partition and error
}

static struct bytes begin(char *buffer, int correlation) {
    struct bytes response = {buffer, buffer + 4};
    put(&response, 4, correlation);
    return response;
}

static void finish(int client, struct bytes response, long following) {
    long length = response.at - response.start;
    put(&(struct bytes){response.start, response.start}, 4, length - 4 + following);
    give(client, response.start, length, following ? MSG_MORE : 0);
}

static void note_durable(int who, long position) {
    pthread_mutex_lock(&lock);
    durable[who] = position;
    for (int i = 0; i < 3; i++) {
        long on_both = least(durable[i], durable[(i + 1) % 3]);
        if (on_both > committed) committed = on_both;
    }
    for (; answered < batch_count && batches[answered + 1].position <= committed; answered++) {
        char buffer[HEAD];
        struct bytes response = begin(buffer, batches[answered].correlation);
        put_partition(&response);
        put(&response, 8, batches[answered].offset);
        put(&response, 8, -1); // time
        put(&response, 4, 0);  // throttle
        finish(batches[answered].client, response, 0);
    }
    pthread_mutex_unlock(&lock);
    pthread_cond_broadcast(&advanced);
}

static long wait_for_more(long position) {
    pthread_mutex_lock(&lock);
    while (received <= position) pthread_cond_wait(&arrived, &lock);
    position = received;
    pthread_mutex_unlock(&lock);
    return position;
}

static char *wait_for_room(long length) {
    pthread_mutex_lock(&lock);
    while (received + length + 2 * BLOCK - durable[node] > RING || (node == 0 && received - committed > WINDOW))
        pthread_cond_wait(&advanced, &lock);
    pthread_mutex_unlock(&lock);
    return ring + received % RING;
}

static void note_received(long length) {
    pthread_mutex_lock(&lock);
    received += length;
    pthread_mutex_unlock(&lock);
    pthread_cond_broadcast(&arrived);
}

static int open_log(int flags) {
    char path[4096];
    snprintf(path, sizeof path, "%s/log%d", folder, node);
    int file = open(path, O_CREAT | O_RDWR | flags, 0600);
    must(file >= 0, path);
    return file;
}

// Writes with O_DIRECT, from huge pages, into reserved space.
static void *write_log(void *unused) {
    char *staging = aligned_alloc(HUGE_PAGE, WINDOW);
    madvise(staging, WINDOW, MADV_HUGEPAGE);
    for (long position = 0, reserved = 0;;) {
        long from = position & -BLOCK;
        position = least(wait_for_more(position), from + WINDOW);
        long length = (position - from + BLOCK - 1) & -BLOCK;
        if (from + length > reserved) {
            fallocate(log_file, 0, reserved, SEGMENT);
            reserved += SEGMENT;
        }
        memcpy(staging, ring + from % RING, length);
        must(pwrite(log_file, staging, length, from) == length, "write");
        must(fdatasync(log_file) == 0, "flush");
        if (node != 0) give(links[0], &position, sizeof position, 0);
        note_durable(node, position);
    }
}

static void follow(void) {
    for (;;) {
        char *into = wait_for_room(1 << 20);
        long length = read(links[0], into, 1 << 20);
        if (length <= 0) exit(0);
        checksum(into, length);
        note_received(length);
    }
}

static void *read_confirmations(void *follower) {
    long position;
    while (take(links[(long)follower], &position, sizeof position)) note_durable((long)follower, position);
    exit(1);
}

// The head of the request is read, and `unread` bytes of its batch are still in the socket.
static void produce(int client, int correlation, struct bytes request, long unread) {
    skip_text(&request);
    request.at += 6; // acks and timeout
    skip_partition(&request);
    long length = get(&request, 4);
    pthread_mutex_lock(&append_lock);
    char *into = wait_for_room(length);
    memcpy(into, request.at, length - unread);
    must(take(client, into + length - unread, unread) && batch_count + 1 < BATCHES, "produce");
    checksum(into, length);
    struct batch *batch = &batches[batch_count];
    put(&(struct bytes){into, into}, 8, batch->offset);
    long count = get(&(struct bytes){into, into + RECORD_COUNT_AT}, 4);
    pthread_mutex_lock(&lock);
    batch->client = client;
    batch->correlation = correlation;
    batches[++batch_count] = (struct batch){batch->offset + count, batch->position + length};
    pthread_mutex_unlock(&lock);
    note_received(length);
    for (int follower = 1; follower < 3; follower++) give(links[follower], into, length, 0);
    pthread_mutex_unlock(&append_lock);
}

static void fetch(int client, struct bytes request, struct bytes response, char *page) {
    request.at += 17; // replica, wait, limits and isolation
    skip_partition(&request);
    long offset = get(&request, 8);
    long bytes_max = get(&request, 4);
    pthread_mutex_lock(&lock);
    while (durable[0] < committed) pthread_cond_wait(&advanced, &lock);
    int first = answered, count = answered;
    pthread_mutex_unlock(&lock);
    while (batches[first].offset > offset) first--;
    int end = least(first + 1, count);
    while (end < count && batches[end + 1].position - batches[first].position <= bytes_max) end++;
    long position = batches[first].position, length = batches[end].position - position;
    must(length <= WINDOW && pread(read_file, page, length, position) == length, "read");
    checksum(page, length);
    put(&response, 4, 0); // throttle
    put_partition(&response);
    put(&response, 8, batches[count].offset); // high watermark
    put(&response, 8, batches[count].offset); // last stable offset
    put(&response, 4, 0);                     // aborted transactions
    put(&response, 4, length);
    finish(client, response, length);
    give(client, page, length, 0);
}

static void describe(int client, struct bytes request, struct bytes response) {
    int topics = get(&request, 4) > 0;
    put(&response, 4, 1); // one broker
    put(&response, 4, 0);
    put_text(&response, "127.0.0.1");
    put(&response, 4, port);
    put(&response, 4, topics);
    if (topics) {
        int length = get(&request, 2);
        memcpy(topic, request.at, least(length, sizeof topic - 1));
        put(&response, 2, 0);
        put_text(&response, topic);
        put(&response, 4, 1); // one partition
        put(&response, 2, 0);
        put(&response, 8, 0); // its number and leader
        for (int list = 0; list < 2; list++) { // its replicas, and those in sync
            put(&response, 4, 1);
            put(&response, 4, 0);
        }
    }
    finish(client, response, 0);
}

static void list_versions(int client, struct bytes response) {
    static const int versions[][2] = {{PRODUCE, 3}, {FETCH, 4}, {METADATA, 0}, {VERSIONS, 3}};
    put(&response, 2, 0);
    put(&response, 1, 4 + 1); // a compact list
    for (int i = 0; i < 4; i++) {
        put(&response, 2, versions[i][0]);
        put(&response, 2, 0);
        put(&response, 2, versions[i][1]);
        put(&response, 1, 0);
    }
    put(&response, 5, 0); // throttle and tags
    finish(client, response, 0);
}

static void *serve(void *connection) {
    int client = (long)connection;
    char head[HEAD], buffer[HEAD], *page = malloc(WINDOW);
    unsigned size;
    while (take(client, &size, 4)) {
        size = be32toh(size);
        if (!take(client, head, least(size, HEAD))) break;
        struct bytes request = {head, head};
        int kind = get(&request, 4) >> 16;
        int correlation = get(&request, 4);
        skip_text(&request);
        if (kind == PRODUCE) produce(client, correlation, request, size - least(size, HEAD));
        else if (kind == FETCH) fetch(client, request, begin(buffer, correlation), page);
        else if (kind == METADATA) describe(client, request, begin(buffer, correlation));
        else list_versions(client, begin(buffer, correlation));
    }
    return NULL;
}

static void prepare(void) {
    // The ring is mapped twice in a row, so that nothing wraps.
    int memory = memfd_create("ring", 0);
    must(ftruncate(memory, RING) == 0, "memory");
    ring = mmap(NULL, 2L * RING, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    for (int half = 0; half < 2; half++)
        memset(mmap(ring + half * RING, RING, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, memory, 0), 1, RING);
    log_file = open_log(O_DIRECT);
    read_file = open_log(0);
    spawn(write_log, 0);
}

int main(int argc, char **argv) {
    if (argc != 3) {
        fputs("usage: streamfloor DIR PORT\n", stderr);
        return 2;
    }
    folder = argv[1];
    port = atoi(argv[2]);
    struct sockaddr_in at = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1, ids[3] = {getpid()};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    must(bind(listener, (void *)&at, sizeof at) == 0 && listen(listener, 64) == 0, "listen");
    for (int follower = 1; follower < 3; follower++) {
        ids[follower] = fork();
        if (ids[follower] != 0) continue;
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        close(listener);
        node = follower;
        prepare();
        links[0] = no_delay(socket(AF_INET, SOCK_STREAM, 0));
        must(connect(links[0], (void *)&at, sizeof at) == 0, "connect");
        follow();
    }
    alarm(LIMIT_SECONDS);
    prepare();
    for (int follower = 1; follower < 3; follower++) {
        links[follower] = no_delay(accept(listener, NULL, NULL));
        spawn(read_confirmations, follower);
    }
    printf("%d %d %d\n", ids[0], ids[1], ids[2]);
    fflush(stdout);
    for (;;) spawn(serve, no_delay(accept(listener, NULL, NULL)));
}
