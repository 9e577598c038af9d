// Many live subscribers, each on its own loopback connection, and one publisher at a steady rate. bench/fanout runs it.
//
//   fanout chorus|jetstream PUBLISH_PORT SUBSCRIBE_PORT SUBSCRIBERS KEYS MESSAGES_A_SECOND WARM_SECONDS SECONDS
//
// Subscriber i wants the key i % KEYS of the topic or stream "bench". Messages take the keys in turn, and leave every
// 10 ms. It prints "connected", then "measuring" after the warm-up, and in the end the deliveries that were wanted and
// those that came, with p50 and p99 in ms from the time at which a message was due. It exits when its input ends.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum {
    TICK_MICROS = 10000, DRAIN_MICROS = 5000000, BUCKETS = 1000000, BUCKET_MICROS = 100,
    BATCH_MAX = 2000, CONNECTING_MAX = 50, SETUP_SECONDS_MAX = 180
};

// A value is ~KEY.DUE, padded to 100 bytes.
enum field { OUTSIDE, IN_KEY, IN_TIME };
struct subscriber { int fd; enum field field; long key, due; };

static char buffer[1 << 20], body[1 << 19];
static long delays[BUCKETS], delivered, measured_since;
static int is_chorus, subscribers, keys, rate, poller, publisher, awaits_answer;
static struct subscriber *all;

static void die(const char *why) {
    fprintf(stderr, "fanout: %s\n", why);
    exit(1);
}

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

// The poller reports the connection under this number.
static int dial(int port, int number) {
    struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    if (connect(fd, (void *)&address, sizeof address)) die("cannot connect; ulimit -n must exceed the subscribers");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.u32 = number}});
    if (!is_chorus) dprintf(fd, "CONNECT {\"verbose\":false}\r\n");
    return fd;
}

static void subscribe(int port, int i) {
    int fd = all[i].fd = dial(port, i);
    if (is_chorus) {
        dprintf(fd, "GET /topic/bench/messages?stream&key=u%d HTTP/1.1\r\nHost: localhost\r\n\r\n", i % keys);
        return;
    }
    int length = sprintf(body,
        "{\"stream_name\":\"bench\",\"config\":{\"deliver_subject\":\"to.%d\",\"filter_subject\":\"bench.u%d\","
        "\"deliver_policy\":\"new\",\"ack_policy\":\"none\",\"num_replicas\":1,\"mem_storage\":true}}", i, i % keys);
    dprintf(fd, "SUB to.%d 1\r\nSUB made.%d 2\r\nPUB $JS.API.CONSUMER.CREATE.bench made.%d %d\r\n%s\r\n", i, i, i, length, body);
}

static void await_subscription(int i) {
    buffer[0] = 0;
    for (long length = 0; !strstr(buffer, is_chorus ? "position" : "created");) {
        long got = strstr(buffer, "\"error\"") ? 0 : read(all[i].fd, buffer + length, 8192 - length);
        if (got <= 0) die(length ? buffer : "no answer to a subscription");
        length += got;
        buffer[length] = 0;
    }
}

// Sends the messages [from, until) at once.
static void publish(long from, long until, long start) {
    int length = 0;
    for (long n = from; n < until; n++) {
        char value[64];
        sprintf(value, "~%ld.%ld", n % keys, start + n * 1000000 / rate / TICK_MICROS * TICK_MICROS);
        if (is_chorus)
            length += sprintf(body + length, "%c{\"key\":\"u%ld\",\"value\":\"%-100s\"}", n == from ? '[' : ',', n % keys, value);
        else
            length += sprintf(body + length, "PUB bench.u%ld 100\r\n%-100s\r\n", n % keys, value);
    }
    if (is_chorus) {
        length = sprintf(buffer,
            "POST /topic/bench/messages?batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s]", length + 1, body);
    }
    if (write(publisher, is_chorus ? buffer : body, length) != length) die("cannot publish");
    awaits_answer = is_chorus;
}

static void take(struct subscriber *one, int own_key, long length) {
    long arrival = now();
    for (long i = 0; i < length; i++) {
        char letter = buffer[i];
        if (letter == '~') {
            *one = (struct subscriber){one->fd, IN_KEY, 0, 0};
        } else if (one->field == OUTSIDE) {
            continue;
        } else if (letter == '.') {
            one->field = IN_TIME;
        } else if (letter >= '0' && letter <= '9') {
            long *number = one->field == IN_KEY ? &one->key : &one->due;
            *number = *number * 10 + letter - '0';
        } else {
            if (one->field == IN_TIME && one->key != own_key) die("a subscriber got another's message");
            one->field = OUTSIDE;
            // It is left over from the warm-up, or was split between two HTTP chunks and then counts as missing.
            if (one->due < measured_since) continue;
            long bucket = (arrival - one->due) / BUCKET_MICROS;
            delays[bucket >= 0 && bucket < BUCKETS ? bucket : BUCKETS - 1]++;
            delivered++;
        }
    }
}

static void receive(void) {
    struct epoll_event events[256];
    for (int n = epoll_wait(poller, events, 256, 1); n-- > 0;) {
        int i = events[n].data.u32, fd = i < subscribers ? all[i].fd : publisher;
        long length = read(fd, buffer, sizeof buffer);
        if (length <= 0) close(fd);
        else if (i < subscribers) take(&all[i], i % keys, length);
        else if (memmem(buffer, length, "HTTP/1.1", 8)) awaits_answer = 0;
    }
}

// Returns the number of deliveries that are wanted.
static long run(double seconds) {
    long total = rate * seconds, wanted = total * (subscribers / keys), sent = 0;
    memset(delays, 0, sizeof delays);
    delivered = 0;
    long start = measured_since = now();
    while ((sent < total || delivered < wanted) && now() - start < seconds * 1000000 + DRAIN_MICROS) {
        long due = (((now() - start) / TICK_MICROS + 1) * TICK_MICROS * rate + 999999) / 1000000;
        if (due > total) due = total;
        if (due > sent + BATCH_MAX) due = sent + BATCH_MAX;
        if (due > sent && !awaits_answer) {
            publish(sent, due, start);
            sent = due;
        }
        receive();
    }
    return wanted;
}

static double percentile(double share) {
    long seen = 0, i = 0;
    while (i < BUCKETS - 1 && (seen += delays[i]) < share * delivered) i++;
    return i * BUCKET_MICROS / 1000.0;
}

int main(int argc, char **argv) {
    if (argc != 9) die("see the first lines of fanout.c");
    is_chorus = !strcmp(argv[1], "chorus");
    subscribers = atoi(argv[4]);
    keys = atoi(argv[5]);
    rate = atoi(argv[6]);
    alarm(SETUP_SECONDS_MAX + atoi(argv[7]) + atoi(argv[8]));
    poller = epoll_create1(0);
    all = calloc(subscribers + 1, sizeof *all);
    for (int i = 0; i < subscribers + CONNECTING_MAX; i++) {
        if (i < subscribers) subscribe(atoi(argv[3]), i);
        if (i >= CONNECTING_MAX) await_subscription(i - CONNECTING_MAX);
    }
    publisher = dial(atoi(argv[2]), subscribers);
    dprintf(1, "connected\n");
    run(atof(argv[7]));
    dprintf(1, "measuring\n");
    long wanted = run(atof(argv[8]));
    dprintf(1, "%ld %ld %.1f %.1f\n", wanted, delivered, percentile(0.5), percentile(0.99));
    // The caller reads the servers' CPU before the connections close.
    getchar();
}
