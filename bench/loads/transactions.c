// The loads of bench/parts/transactions.py, with messages of 1 KiB: transactions BROKERS TOPIC LOAD SECONDS. Each prints one number.
//   single      commits one message at a time; prints the transactions a second
//   delay       the same, and waits until a consumer has each; prints the p99 of the milliseconds from the call of commit
//   stream      publishes as fast as it can, and commits every 100 ms; prints the messages a second
//   idempotent  the same without transactions
//   flushed     the same without transactions, but it waits for all acknowledgements where stream commits
//   full        fills a transaction in each of 8 partitions and prints an empty line. After a line of input, it commits all
//               at once, and prints the seconds until the last has ended
//   large       the same with one transaction of 512 MiB
// All but the last two warm up for as long as they measure.
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

// With what Chorus adds to each message and batch, FULL_MESSAGES are 99.7 % of 64 MiB.
enum { BYTES = 1024, FULL_MESSAGES = 64500, FULL_PRODUCERS = 8, DELAYS_MAX = 1000000, TIMEOUT_MS = 60000 };
enum { LARGE_MESSAGES = 512 * 1024 };
static const double COMMIT_SECONDS = 0.1;
static const char *brokers, *topic;
static char value[BYTES];

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void fail(const char *cause) {
    fprintf(stderr, "transactions: %s\n", cause);
    _exit(1);
}

static void check(rd_kafka_error_t *error) {
    if (error) fail(rd_kafka_error_string(error));
}

static void check_delivery(rd_kafka_t *producer, const rd_kafka_message_t *message, void *unused) {
    if (message->err) fail(rd_kafka_err2str(message->err));
}

static rd_kafka_t *start(rd_kafka_type_t type, const char *setting, const char *text) {
    char error[256];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set(conf, "bootstrap.servers", brokers, error, sizeof error);
    rd_kafka_conf_set(conf, "log_level", "3", error, sizeof error);
    rd_kafka_conf_set(conf, "socket.nagle.disable", "true", error, sizeof error);
    // A commit waits for this queue, so the default of 100 MB would decide how long a transaction lasts.
    rd_kafka_conf_set(conf, "queue.buffering.max.messages", "8000", error, sizeof error);
    rd_kafka_conf_set(conf, setting, text, error, sizeof error);
    rd_kafka_conf_set_dr_msg_cb(conf, check_delivery);
    rd_kafka_t *client = rd_kafka_new(type, conf, error, sizeof error);
    if (!client) fail(error);
    return client;
}

static rd_kafka_t *start_transactional(int number) {
    char id[256];
    snprintf(id, sizeof id, "%s-%d", topic, number);
    rd_kafka_t *producer = start(RD_KAFKA_PRODUCER, "transactional.id", id);
    check(rd_kafka_init_transactions(producer, TIMEOUT_MS));
    return producer;
}

static void publish(rd_kafka_t *producer, int partition) {
    for (;;) {
        rd_kafka_resp_err_t error = rd_kafka_producev(
            producer, RD_KAFKA_V_TOPIC(topic), RD_KAFKA_V_PARTITION(partition), RD_KAFKA_V_VALUE(value, BYTES), RD_KAFKA_V_END);
        if (!error) return;
        if (error != RD_KAFKA_RESP_ERR__QUEUE_FULL) fail(rd_kafka_err2str(error));
        rd_kafka_poll(producer, 10);
    }
}

static void flush(rd_kafka_t *producer) {
    if (rd_kafka_flush(producer, TIMEOUT_MS)) fail("the messages are not acknowledged in time");
}

static void *commit(void *producer) {
    check(rd_kafka_commit_transaction(producer, TIMEOUT_MS));
    return NULL;
}

static double measure_rate(rd_kafka_t *producer, const char *load, bool commits, double seconds) {
    long count = 0, messages_max = strcmp(load, "single") ? FULL_MESSAGES : 1;
    double began = now();
    while (now() - began < seconds) {
        double until = now() + COMMIT_SECONDS;
        if (commits) check(rd_kafka_begin_transaction(producer));
        for (long i = 0; i < messages_max && now() < until; i++, count++) publish(producer, 0);
        if (commits) commit(producer);
        if (!strcmp(load, "flushed")) flush(producer);
    }
    flush(producer);
    return count / (now() - began);
}

static int compare(const void *left, const void *right) {
    double difference = *(const double *)left - *(const double *)right;
    return (difference > 0) - (difference < 0);
}

static double measure_delay(double seconds) {
    static double delays[DELAYS_MAX];
    rd_kafka_t *producer = start_transactional(0);
    rd_kafka_topic_t *read = rd_kafka_topic_new(start(RD_KAFKA_CONSUMER, "isolation.level", "read_committed"), topic, NULL);
    rd_kafka_consume_start(read, 0, RD_KAFKA_OFFSET_BEGINNING);
    long count = 0;
    for (double began = now(); count == 0 || (now() - began < 2 * seconds && count < DELAYS_MAX);) {
        check(rd_kafka_begin_transaction(producer));
        publish(producer, 0);
        flush(producer);
        double called = now();
        commit(producer);
        rd_kafka_message_t *message = rd_kafka_consume(read, 0, TIMEOUT_MS);
        if (!message || message->err) fail("a committed message does not arrive");
        if (called - began >= seconds) delays[count++] = now() - called;
        rd_kafka_message_destroy(message);
    }
    qsort(delays, count, sizeof *delays, compare);
    return delays[count * 99 / 100] * 1000;
}

static double commit_at_once(int transactions, int messages) {
    rd_kafka_t *producers[FULL_PRODUCERS];
    pthread_t threads[FULL_PRODUCERS];
    for (int i = 0; i < transactions; i++) {
        producers[i] = start_transactional(i);
        check(rd_kafka_begin_transaction(producers[i]));
        publish(producers[i], i);
    }
    for (int i = 0; i < transactions; i++) {
        for (int count = 1; count < messages; count++) publish(producers[i], i);
        flush(producers[i]);
    }
    puts("");
    fflush(stdout);
    getchar();
    double began = now();
    for (int i = 0; i < transactions; i++) pthread_create(&threads[i], NULL, commit, producers[i]);
    for (int i = 0; i < transactions; i++) pthread_join(threads[i], NULL);
    return now() - began;
}

static double measure(const char *load, double seconds) {
    if (!strcmp(load, "full")) return commit_at_once(FULL_PRODUCERS, FULL_MESSAGES);
    if (!strcmp(load, "large")) return commit_at_once(1, LARGE_MESSAGES);
    if (!strcmp(load, "delay")) return measure_delay(seconds);
    bool commits = !strcmp(load, "single") || !strcmp(load, "stream");
    rd_kafka_t *producer = commits ? start_transactional(0) : start(RD_KAFKA_PRODUCER, "enable.idempotence", "true");
    // The first round may spend all its time waiting for metadata.
    measure_rate(producer, load, commits, COMMIT_SECONDS);
    measure_rate(producer, load, commits, seconds);
    return measure_rate(producer, load, commits, seconds);
}

int main(int count, char **words) {
    if (count != 5) fail("usage: transactions BROKERS TOPIC LOAD SECONDS");
    brokers = words[1];
    topic = words[2];
    printf("%f\n", measure(words[3], atof(words[4])));
    fflush(stdout);
    _exit(0);
}
