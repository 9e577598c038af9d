// A producer of librdkafka that publishes random values to the keys of a table, as fast as it can.
//   table BROKERS TOPIC MESSAGES KEYS BYTES
// It writes each key once, and then chooses keys at random. Every 20 ms it prints the Unix time and the acknowledged messages.
#include <librdkafka/rdkafka.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { KEY_BYTES = 12 };
static long delivered;
static uint64_t state;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

// xorshift64
static uint64_t next_random(void) {
    state ^= state << 13;
    state ^= state >> 7;
    return state ^= state << 17;
}

static void fail(const char *cause) {
    fprintf(stderr, "table: %s\n", cause);
    exit(1);
}

static void on_delivery(rd_kafka_t *client, const rd_kafka_message_t *message, void *unused) {
    if (message->err) fail(rd_kafka_err2str(message->err));
    delivered++;
}

static void poll_and_report(rd_kafka_t *client, int wait_ms) {
    static double reported;
    rd_kafka_poll(client, wait_ms);
    if (now() < reported + 0.02) return;
    reported = now();
    printf("%.4f %ld\n", reported, delivered);
    fflush(stdout);
}

static rd_kafka_t *start(const char *brokers) {
    const char *settings[][2] = {
        {"bootstrap.servers", brokers}, {"acks", "all"}, {"log_level", "3"}, {"queue.buffering.max.kbytes", "16384"}};
    char error[256];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++)
        if (rd_kafka_conf_set(conf, settings[i][0], settings[i][1], error, sizeof error)) fail(error);
    rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    rd_kafka_t *client = rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof error);
    if (!client) fail(error);
    return client;
}

int main(int argc, char **argv) {
    if (argc != 6) fail("usage: table BROKERS TOPIC MESSAGES KEYS BYTES");
    long count = atol(argv[3]), keys = atol(argv[4]);
    int bytes = atoi(argv[5]), words = bytes / sizeof(uint64_t) + 1;
    uint64_t *value = calloc(words, sizeof(uint64_t));
    state = now() * 1e6;
    rd_kafka_t *client = start(argv[1]);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, argv[2], NULL);
    for (long i = 0; i < count; i++) {
        char key[32];
        sprintf(key, "%0*ld", KEY_BYTES, i < keys ? i : (long)(next_random() % keys));
        for (int word = 0; word < words; word++) value[word] = next_random();
        while (rd_kafka_produce(topic, 0, RD_KAFKA_MSG_F_COPY, value, bytes, key, KEY_BYTES, NULL)) {
            if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) fail(rd_kafka_err2str(rd_kafka_last_error()));
            poll_and_report(client, 1);
        }
        if (i % 256 == 0) poll_and_report(client, 0);
    }
    while (delivered < count) poll_and_report(client, 1);
    return 0;
}
