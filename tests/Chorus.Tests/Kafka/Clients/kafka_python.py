"""Publishes its arguments with kafka-python, and prints what a group reads: SERVERS TOPIC VALUE..."""
import itertools
import sys

from kafka import KafkaConsumer, KafkaProducer

servers, topic, *values = sys.argv[1:]
producer = KafkaProducer(bootstrap_servers=servers)
for value in values:
    producer.send(topic, key=value.encode(), value=value.encode()).get()
producer.close()

consumer = KafkaConsumer(topic, bootstrap_servers=servers, group_id=topic, auto_offset_reset="earliest")
for message in itertools.islice(consumer, len(values)):
    print(message.value.decode())
consumer.close()
