package main

import "fmt"

// chorus is a ZMTP 3 DEALER that sends one write in each frame, without a session. See docs/wire-protocol.md.
type chorus struct {
	*link
	command, request, frame []byte // reused buffers
}

const (
	zmtpGreetingBytes = 64
	zmtpLong          = 2
	zmtpCommand       = 4
)

func newChorus(l *link) driver {
	l.out = make([]byte, zmtpGreetingBytes)
	copy(l.out, "\xff\x00\x00\x00\x00\x00\x00\x00\x00\x7f\x03\x00NULL")
	l.take(zmtpGreetingBytes)
	l.putString("\x04\x1c\x05READY\x0bSocket-Type\x00\x00\x00\x06DEALER")
	c := &chorus{link: l}
	c.receive() // the server's READY
	return c
}

func (c *chorus) send(id uint32, key, value []byte) {
	const set = 1
	c.command = appendBytesField(appendBytesField(appendVarintField(c.command[:0], 1, set), 2, key), 3, value)
	c.request = appendBytesField(appendVarintField(c.request[:0], 1, uint64(id)), 2, c.command)
	c.frame = appendBytesField(c.frame[:0], 1, c.request)
	c.put(zmtpLong)
	c.putInt32(0, len(c.frame))
	c.put(c.frame...)
}

func (c *chorus) receive() {
	var body []byte
	flags := c.take(1)[0]
	if flags&zmtpLong != 0 {
		body = c.take(int(bigEndian.Uint64(c.take(8))))
	} else {
		body = c.take(int(c.take(1)[0]))
	}
	if flags&zmtpCommand != 0 {
		return
	}
	eachField(body, func(_ byte, _ uint64, response []byte) {
		id, failure := uint32(0), ""
		eachField(response, func(field byte, value uint64, _ []byte) {
			if field == 1 {
				id = uint32(value)
			} else if field == 2 && value != 0 {
				failure = fmt.Sprint("code ", value)
			}
		})
		c.onResponse(id, failure)
	})
}
