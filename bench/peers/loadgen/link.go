package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"net"
)

var bigEndian = binary.BigEndian

// A link is one connection. Drivers append to out, which is sent when the link is about to wait for input.
type link struct {
	conn       net.Conn
	in         *bufio.Reader
	out        []byte
	onResponse func(id uint32, failure string) // failure is empty on success
}

// dial connects. With a certificate it uses mutual TLS, where both sides present that self-signed certificate.
func dial(address, certificate string) *link {
	conn, err := net.Dial("tcp", address)
	must(err)
	if certificate != "" {
		own, err := tls.LoadX509KeyPair(certificate+".crt", certificate+".key")
		must(err)
		leaf, err := x509.ParseCertificate(own.Certificate[0])
		must(err)
		roots := x509.NewCertPool()
		roots.AddCert(leaf)
		conn = tls.Client(conn, &tls.Config{
			Certificates: []tls.Certificate{own}, RootCAs: roots, ServerName: "127.0.0.1",
			NextProtos: []string{"h2", "http/1.1"},
		})
	}
	l := &link{conn: conn}
	l.in = bufio.NewReaderSize(l, 64<<10)
	return l
}

// Read is called by in when its buffer is exhausted.
func (l *link) Read(b []byte) (int, error) {
	if len(l.out) > 0 {
		_, err := l.conn.Write(l.out)
		must(err)
		l.out = l.out[:0]
	}
	return l.conn.Read(b)
}

// take returns the next n bytes, which are valid until the next read.
func (l *link) take(n int) []byte {
	b, err := l.in.Peek(n)
	must(err)
	l.in.Discard(n)
	return b
}

// takeSized returns a message that starts with its length in 32 bits.
func (l *link) takeSized() []byte { return l.take(int(bigEndian.Uint32(l.take(4)))) }

func (l *link) put(b ...byte) { l.out = append(l.out, b...) }

func (l *link) putString(s string) { l.out = append(l.out, s...) }

func (l *link) putInt32(numbers ...int) {
	for _, n := range numbers {
		l.out = bigEndian.AppendUint32(l.out, uint32(n))
	}
}
