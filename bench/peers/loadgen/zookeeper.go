package main

import "fmt"

// zooKeeper sends create or setData for the node /KEY.
type zooKeeper struct {
	*link
	operation int
	trailer   string // the fields after path and data
}

func newZooKeeperCreate(l *link) driver {
	const (
		create       = 1
		openToAll    = "\x00\x00\x00\x01\x00\x00\x00\x1f\x00\x00\x00\x05world\x00\x00\x00\x06anyone"
		isPersistent = "\x00\x00\x00\x00"
	)
	return newZooKeeper(l, create, openToAll+isPersistent)
}

func newZooKeeperSet(l *link) driver {
	const setData, anyVersion = 5, "\xff\xff\xff\xff"
	return newZooKeeper(l, setData, anyVersion)
}

func newZooKeeper(l *link, operation int, trailer string) driver {
	const sessionTimeoutMillis = 600_000
	// Length, protocol version, last zxid (64 bits), timeout, session id (64 bits), a password of 16 zero bytes.
	l.putInt32(44, 0, 0, 0, sessionTimeoutMillis, 0, 0, 16, 0, 0, 0, 0)
	l.takeSized()
	return zooKeeper{l, operation, trailer}
}

func (z zooKeeper) send(id uint32, key, value []byte) {
	z.putInt32(17+len(key)+len(value)+len(z.trailer), int(id), z.operation, 1+len(key))
	z.put('/')
	z.put(key...)
	z.putInt32(len(value))
	z.put(value...)
	z.putString(z.trailer)
}

func (z zooKeeper) receive() {
	response, failure := z.takeSized(), "" // id, zxid (64 bits), error code
	if code := int32(bigEndian.Uint32(response[12:])); code != 0 {
		failure = fmt.Sprint("code ", code)
	}
	z.onResponse(bigEndian.Uint32(response), failure)
}
