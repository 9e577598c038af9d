package main

import (
	"fmt"
	"log"
)

// etcd calls KV.Put or KV.Range (linearizable) by gRPC over HTTP/2. Request n is stream 2n-1.
type etcd struct {
	*link
	withValue bool
	headers   []byte          // HPACK block of the next request
	message   []byte          // reused buffer
	hasData   map[uint32]bool // a call that fails has trailers but no data, so the trailers need no decoding
	greeted   bool
}

// Frame types and flags of HTTP/2.
const (
	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameSettings     = 4
	framePing         = 6
	frameGoAway       = 7
	frameWindowUpdate = 8

	flagEndStream  = 1
	flagAck        = 1
	flagEndHeaders = 4
)

// POST and http from HPACK's static table, then the four headers that the first request added to the dynamic one.
var indexedHeaders = []byte{0x83, 0x86, 0x80 | 65, 0x80 | 64, 0x80 | 63, 0x80 | 62}

func newEtcdPut(l *link) driver { return newEtcd(l, "Put", true) }

func newEtcdGet(l *link) driver { return newEtcd(l, "Range", false) }

func newEtcd(l *link, method string, withValue bool) driver {
	e := &etcd{link: l, withValue: withValue, headers: []byte{0x83, 0x86}, hasData: map[uint32]bool{}}
	for _, h := range [][2]string{
		{":path", "/etcdserverpb.KV/" + method},
		{":authority", "127.0.0.1"},
		{"content-type", "application/grpc"},
		{"te", "trailers"},
	} {
		e.headers = fmt.Appendf(e.headers, "\x40%c%s%c%s", len(h[0]), h[0], len(h[1]), h[1])
	}
	e.putString("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	e.putFrame(frameSettings, 0, 0, nil)
	e.putFrame(frameWindowUpdate, 0, 0, bigEndian.AppendUint32(nil, 1<<30))
	for !e.greeted {
		e.receive()
	}
	return e
}

func (e *etcd) putFrame(kind, flags byte, stream uint32, body []byte) {
	e.putInt32(len(body)<<8 | int(kind))
	e.put(flags)
	e.putInt32(int(stream))
	e.put(body...)
}

func (e *etcd) send(id uint32, key, value []byte) {
	e.message = appendBytesField(append(e.message[:0], 0, 0, 0, 0, 0), 1, key) // after gRPC's flag and length
	if e.withValue {
		e.message = appendBytesField(e.message, 2, value)
	}
	bigEndian.PutUint32(e.message[1:], uint32(len(e.message)-5))
	e.putFrame(frameHeaders, flagEndHeaders, 2*id-1, e.headers)
	e.putFrame(frameData, flagEndStream, 2*id-1, e.message)
	e.headers = indexedHeaders
}

func (e *etcd) receive() {
	head := e.take(9)
	kind, flags, stream := head[3], head[4], bigEndian.Uint32(head[5:])
	body := e.take(int(bigEndian.Uint32(head) >> 8))
	switch {
	case kind == frameData:
		e.hasData[stream] = true
	case kind == frameHeaders && flags&flagEndStream != 0:
		failure := ""
		if !e.hasData[stream] {
			failure = "the call failed"
		}
		delete(e.hasData, stream)
		e.onResponse(stream/2+1, failure)
	case kind == frameSettings && flags&flagAck == 0:
		e.greeted = true
		e.putFrame(frameSettings, flagAck, 0, nil)
	case kind == framePing && flags&flagAck == 0:
		e.putFrame(framePing, flagAck, 0, body)
	case kind == frameGoAway, kind == frameReset && bigEndian.Uint32(body) != 0:
		log.Fatalf("etcd ended the connection or a stream: frame type %d, %q", kind, body)
	}
}
