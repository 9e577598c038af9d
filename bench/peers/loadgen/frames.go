package main

import "bytes"

// frames is the protocol of bench/peers/hraft, which describes it, and of bench/peers/DotNext.
type frames struct{ *link }

func newFrames(l *link) driver { return frames{l} }

func (f frames) send(id uint32, key, value []byte) {
	f.putInt32(6+len(key)+len(value), int(id))
	f.put('P', byte(len(key)))
	f.put(key...)
	f.put(value...)
}

func (f frames) receive() {
	response := f.takeSized()
	f.onResponse(bigEndian.Uint32(response), string(bytes.TrimPrefix(response[4:], []byte("+"))))
}
