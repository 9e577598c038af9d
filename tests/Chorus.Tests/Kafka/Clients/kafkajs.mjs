// Publishes its arguments with kafkajs, and prints what a group reads: SERVERS TOPIC VALUE...
import { Kafka, logLevel } from 'kafkajs'

const [servers, topic, ...values] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [servers], logLevel: logLevel.NOTHING })
const producer = kafka.producer()
await producer.connect()
await producer.send({ topic, messages: values.map(value => ({ key: value, value })) })
await producer.disconnect()

const consumer = kafka.consumer({ groupId: topic })
await consumer.connect()
await consumer.subscribe({ topic, fromBeginning: true })
let left = values.length
await new Promise((resolve, reject) => consumer.run({
  eachMessage: async ({ message }) => {
    console.log(message.value.toString())
    if (--left === 0) resolve()
  }
}).catch(reject))
await consumer.disconnect()
