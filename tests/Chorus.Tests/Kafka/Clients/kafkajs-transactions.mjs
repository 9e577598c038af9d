// Publishes its arguments in transactions of kafkajs, each after one that aborts. Then it prints what a group reads,
// whose offsets only transactions commit: SERVERS TOPIC VALUE...
import { Kafka, logLevel } from 'kafkajs'

const [servers, topic, ...values] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [servers], logLevel: logLevel.NOTHING, retry: { initialRetryTime: 20, retries: 12 } })
const producer = kafka.producer({ transactionalId: topic, idempotent: true, maxInFlightRequests: 1 })
await producer.connect()
// Without keys, kafkajs would put the messages of a retry into other partitions, so no request may fail in part.
for (let from = 0; from < values.length; from += 5) {
  const aborted = await producer.transaction()
  await aborted.send({ topic, messages: [{ value: 'aborted' }, { value: 'aborted' }] })
  await aborted.abort()
  const transaction = await producer.transaction()
  await transaction.send({ topic, messages: [{ value: values[from], partition: 0 }] })
  await transaction.send({ topic, messages: values.slice(from + 1, from + 5).map(value => ({ value })) })
  await transaction.commit()
}

const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100, retry: { retries: 12 } })
await consumer.connect()
await consumer.subscribe({ topic, fromBeginning: true })
let left = values.length
await new Promise((resolve, reject) => consumer.run({
  autoCommit: false,
  eachMessage: async ({ partition, message }) => {
    const transaction = await producer.transaction()
    const partitions = [{ partition, offset: `${Number(message.offset) + 1}` }]
    await transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions }] })
    await transaction.commit()
    console.log(message.value.toString())
    if (--left === 0) resolve()
  }
}).catch(reject))
await consumer.disconnect()
await producer.disconnect()
