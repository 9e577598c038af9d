// Hraft is a key-value replica on hashicorp/raft and BoltDB, for bench/compare. It is tuned for throughput: a log
// cache, buffered applies, batches of up to 1,024 entries, and no snapshots.
//
// A frame has the length of the rest (32 bits, big-endian), a tag (32 bits) and a body. A response repeats the tag, and
// a connection may have any number of requests outstanding. The body of a request is 'P', the length of the key (one
// byte), key and value; or 'S', which asks for role and applied index. A response starts with '+', an error with '-'.
package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

const (
	replicas    = 3
	queueLength = 1024
)

type store map[string][]byte

func (s store) Apply(entry *raft.Log) any {
	keyEnd := 2 + int(entry.Data[1])
	s[string(entry.Data[2:keyEnd])] = entry.Data[keyEnd:]
	return nil
}

func (store) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }

func (store) Restore(io.ReadCloser) error { return errors.ErrUnsupported }

type request struct {
	tag     []byte
	applied raft.Future // nil for a status request
}

func main() {
	number := flag.Int("n", 0, "number of this replica, 0 to 2")
	port := flag.Int("port", 0, "port for clients")
	raftPort := flag.Int("raft", 0, "Raft port of replica 0; the others have the next ones")
	dir := flag.String("dir", ".", "data directory")
	flag.Parse()
	node := startNode(*number, *raftPort, *dir)
	listener, err := net.Listen("tcp", loopback(*port))
	must(err)
	for {
		conn, err := listener.Accept()
		must(err)
		requests, responses := make(chan request, queueLength), make(chan []byte, queueLength)
		go readRequests(conn, node, requests)
		go awaitResults(node, requests, responses)
		go writeResponses(conn, requests, responses)
	}
}

func startNode(number, raftPort int, dir string) *raft.Raft {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(fmt.Sprint(number))
	config.LogLevel = "WARN"
	config.SnapshotInterval = 24 * time.Hour
	config.BatchApplyCh = true
	config.MaxAppendEntries = 1024
	bolt, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	must(err)
	cachedLog, err := raft.NewLogCache(8192, bolt)
	must(err)
	transport, err := raft.NewTCPTransport(loopback(raftPort+number), nil, 3, 10*time.Second, os.Stderr)
	must(err)
	node, err := raft.NewRaft(config, store{}, cachedLog, bolt, raft.NewDiscardSnapshotStore(), transport)
	must(err)
	var members raft.Configuration
	for i := range replicas {
		members.Servers = append(members.Servers,
			raft.Server{ID: raft.ServerID(fmt.Sprint(i)), Address: raft.ServerAddress(loopback(raftPort + i))})
	}
	node.BootstrapCluster(members) // fails harmlessly if a leader has already reached this replica
	return node
}

func readRequests(conn net.Conn, node *raft.Raft, requests chan<- request) {
	defer close(requests)
	in, length := bufio.NewReaderSize(conn, 64<<10), make([]byte, 4)
	for {
		if _, err := io.ReadFull(in, length); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(length))
		if _, err := io.ReadFull(in, frame); err != nil || len(frame) < 5 {
			return
		}
		r := request{tag: frame[:4]}
		if frame[4] == 'P' {
			r.applied = node.Apply(frame[4:], 0)
		}
		requests <- r
	}
}

func awaitResults(node *raft.Raft, requests <-chan request, responses chan<- []byte) {
	defer close(responses)
	for r := range requests {
		body := "+"
		if r.applied == nil {
			body = fmt.Sprint("+", node.State(), " ", node.AppliedIndex())
		} else if err := r.applied.Error(); err != nil {
			body = "-" + err.Error()
		}
		responses <- append(append(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), r.tag...), body...)
	}
}

// writeResponses sends the responses that are ready in one system call.
func writeResponses(conn net.Conn, requests <-chan request, responses <-chan []byte) {
	defer conn.Close()
	for out := range responses {
		if len(requests) > 0 {
			runtime.Gosched() // the rest of a committed batch is about to follow
		}
		for len(responses) > 0 {
			out = append(out, <-responses...)
		}
		conn.Write(out) // readRequests notices a broken connection
	}
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
