package main

import (
	"bytes"
	"fmt"
	"strconv"
)

// httpPut writes keys at the HTTP port of Chorus. That serves one request of a connection at a time, so each caller
// needs a connection of its own.
type httpPut struct {
	*link
	answered uint32
}

func newHTTP(l *link) driver { return &httpPut{link: l} }

func (h *httpPut) send(_ uint32, key, value []byte) {
	h.out = fmt.Appendf(h.out, "PUT /key/%s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s", key, len(value), value)
}

func (h *httpPut) receive() {
	failure := ""
	if status := h.line(); !bytes.HasPrefix(status, []byte("HTTP/1.1 2")) {
		failure = string(status)
	}
	length, chunked := 0, false
	for header := h.line(); len(header) > 0; header = h.line() {
		if digits, found := bytes.CutPrefix(header, []byte("Content-Length: ")); found {
			length = parseLength(digits, 10)
		}
		chunked = chunked || string(header) == "Transfer-Encoding: chunked"
	}
	h.take(length)
	for chunked {
		length = parseLength(h.line(), 16)
		h.take(length + len("\r\n"))
		chunked = length > 0
	}
	h.answered++
	h.onResponse(h.answered, failure)
}

func (h *httpPut) line() []byte {
	line, err := h.in.ReadSlice('\n')
	must(err)
	return bytes.TrimSpace(line)
}

func parseLength(digits []byte, base int) int {
	length, err := strconv.ParseInt(string(digits), base, 32)
	must(err)
	return int(length)
}
