package main

import (
	"bytes"
	"fmt"
	"math/rand"
	"strconv"
)

// nats publishes to the JetStream subjects bench.KEY. The acknowledgement of request n arrives at the subject INBOX.n.
type nats struct {
	*link
	inbox string
}

func newNats(l *link) driver {
	n := nats{l, fmt.Sprintf("_INBOX.%x.", rand.Uint64())}
	n.putString("CONNECT {\"verbose\":false}\r\nSUB " + n.inbox + "* 1\r\n")
	return n
}

func (n nats) send(id uint32, key, value []byte) {
	n.out = fmt.Appendf(n.out, "PUB bench.%s %s%d %d\r\n%s\r\n", key, n.inbox, id, len(value), value)
}

func (n nats) receive() {
	line, err := n.in.ReadSlice('\n')
	must(err)
	switch words := bytes.Fields(line); string(words[0]) {
	case "PING":
		n.putString("PONG\r\n")
	case "MSG":
		id, err := strconv.Atoi(string(words[1][len(n.inbox):]))
		must(err)
		length, err := strconv.Atoi(string(words[len(words)-1]))
		must(err)
		body, failure := n.take(length+2), ""
		if bytes.Contains(body, []byte(`"error"`)) || !bytes.Contains(body, []byte(`"seq"`)) {
			failure = string(body)
		}
		n.onResponse(uint32(id), failure)
	}
}
