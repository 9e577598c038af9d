package main

import "encoding/binary"

// The part of Protocol Buffers that the drivers need: varints and bytes, in fields numbered up to 15.
const wireBytes = 2

func appendVarintField(to []byte, field byte, value uint64) []byte {
	return binary.AppendUvarint(append(to, field<<3), value)
}

func appendBytesField(to []byte, field byte, content []byte) []byte {
	return append(binary.AppendUvarint(append(to, field<<3|wireBytes), uint64(len(content))), content...)
}

// eachField passes the value of a varint field, or the content of a bytes field.
func eachField(message []byte, visit func(field byte, value uint64, content []byte)) {
	for len(message) > 0 {
		value, width := binary.Uvarint(message[1:])
		end := 1 + width
		if message[0]&7 == wireBytes {
			end += int(value)
		}
		visit(message[0]>>3, value, message[1+width:end])
		message = message[end:]
	}
}
