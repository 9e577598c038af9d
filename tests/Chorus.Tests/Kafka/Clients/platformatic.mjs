// Publishes its arguments with @platformatic/kafka, and prints what a group reads: SERVERS TOPIC VALUE...
import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'

const [servers, topic, ...values] = process.argv.slice(2)
const common = { clientId: 'test', bootstrapBrokers: [servers] }
const producer = new Producer({ ...common, serializers: stringSerializers, autocreateTopics: true })
await producer.send({ messages: values.map(value => ({ topic, key: value, value })) })
await producer.close()

const groupProtocol = process.env.GROUP_PROTOCOL
const consumer = new Consumer({ ...common, groupId: topic, groupProtocol, deserializers: stringDeserializers })
const stream = await consumer.consume({ topics: [topic], mode: 'earliest' })
let left = values.length
await new Promise((resolve, reject) => stream.on('error', reject).on('data', message => {
  console.log(message.value)
  if (--left === 0) resolve()
}))
await stream.close()
await consumer.close()
