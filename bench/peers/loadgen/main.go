// Loadgen is the closed-loop load generator that bench/compare uses for every system.
//
// It shares the cores with the servers, so it speaks each protocol itself and costs less than a client library. Each
// connection has one goroutine, which reads the responses that have arrived and then sends as many new requests in
// one system call. Like "Client bench", it prints BEGIN and END around the measured window, then one line of JSON.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	valueBytesMax = 16000 // a request must fit one HTTP/2 frame
	patience      = 15 * time.Second
)

const (
	warmingUp = iota
	measuring
	draining
)

// A driver speaks one protocol on one link.
type driver interface {
	// send queues a request. Its id counts from 1.
	send(id uint32, key, value []byte)
	// receive reads one message, and calls link.onResponse for each response in it.
	receive()
}

// drivers maps -protocol and -mode to the function that does the handshake.
var drivers = map[[2]string]func(*link) driver{
	{"chorus", "put"}:     newChorus,
	{"etcd", "put"}:       newEtcdPut,
	{"etcd", "fill"}:      newEtcdPut,
	{"etcd", "get"}:       newEtcdGet,
	{"frames", "put"}:     newFrames,
	{"http", "put"}:       newHTTP,
	{"nats", "put"}:       newNats,
	{"zookeeper", "put"}:  newZooKeeperSet,
	{"zookeeper", "fill"}: newZooKeeperCreate,
}

// load is what all connections share.
type load struct {
	keys     [][]byte
	value    []byte
	phase    atomic.Int32
	started  sync.WaitGroup // until each connection has had a response
	finished sync.WaitGroup
}

// tally is what one connection has counted.
type tally struct {
	latenciesMicros []int64 // of the measured window
	firstMicros     int64
	acknowledged    int // in all phases
	errors          int
	lastError       string
}

func main() {
	protocol := flag.String("protocol", "", "chorus, etcd, frames, http, nats or zookeeper")
	address := flag.String("addr", "", "address of the leader")
	certificate := flag.String("tls", "", "use mutual TLS with `PATH`.crt and PATH.key")
	mode := flag.String("mode", "put", "put; get (etcd); fill (etcd, zookeeper) creates every key and exits")
	callers := flag.Int("c", 64, "requests outstanding")
	connections := flag.Int("conns", 16, "connections at most")
	size := flag.Int("size", 128, "bytes of a value")
	keys := flag.Int("keys", 10000, "distinct keys")
	warm := flag.Float64("warm", 2, "seconds before the measurement")
	duration := flag.Float64("dur", 10, "seconds measured")
	flag.Parse()
	log.SetFlags(0)
	handshake := drivers[[2]string{*protocol, *mode}]
	switch {
	case handshake == nil:
		log.Fatalf("-protocol %q with -mode %q is not supported; see -help", *protocol, *mode)
	case *size < 0 || *size > valueBytesMax:
		log.Fatalf("-size must be between 0 and %d", valueBytesMax)
	case min(*callers, *connections, *keys) < 1:
		log.Fatal("-c, -conns and -keys must be at least 1")
	}

	// Client bench uses the same keys, and overwrites only values that consist of its own filler.
	work := &load{value: bytes.Repeat([]byte{'@'}, *size)}
	for i := range *keys {
		work.keys = append(work.keys, fmt.Appendf(nil, "key%07d", i))
	}
	if *mode == "fill" {
		l := dial(*address, *certificate)
		work.fill(l, handshake(l))
		return
	}

	tallies := make([]tally, min(*connections, *callers))
	work.started.Add(len(tallies))
	work.finished.Add(len(tallies))
	for i := range tallies {
		l, share := dial(*address, *certificate), (*callers+i)/len(tallies)
		go func() { work.run(l, handshake(l), share, &tallies[i]) }()
	}
	await(&work.started)
	sleep(*warm)
	fmt.Println("BEGIN")
	begin := time.Now()
	work.phase.Store(measuring)
	sleep(*duration)
	work.phase.Store(draining)
	seconds := time.Since(begin).Seconds()
	fmt.Println("END")
	await(&work.finished)
	report(tallies, seconds)
}

// run keeps one request outstanding for each of the callers of a connection, until the window has ended.
func (w *load) run(l *link, d driver, callers int, t *tally) {
	defer w.finished.Done()
	outstanding, lastID := map[uint32]time.Time{}, uint32(0)
	request := func(now time.Time) {
		lastID++
		outstanding[lastID] = now
		d.send(lastID, w.keys[rand.Intn(len(w.keys))], w.value)
	}
	l.onResponse = func(id uint32, failure string) {
		sent, known := outstanding[id]
		if !known {
			log.Fatalf("response to the unknown request %d %s", id, failure)
		}
		delete(outstanding, id)
		now, phase := time.Now(), w.phase.Load()
		micros := now.Sub(sent).Microseconds()
		if t.acknowledged+t.errors == 0 {
			t.firstMicros = micros
			w.started.Done()
		}
		if failure != "" {
			t.errors++
			t.lastError = failure
		} else {
			t.acknowledged++
			if phase == measuring {
				t.latenciesMicros = append(t.latenciesMicros, micros)
			}
		}
		if phase != draining {
			request(now)
		}
	}
	for range callers {
		request(time.Now())
	}
	for len(outstanding) > 0 {
		d.receive()
	}
}

// fill sends one request for each key.
func (w *load) fill(l *link, d driver) {
	const outstandingMax = 256
	outstanding := 0
	l.onResponse = func(_ uint32, failure string) {
		if failure != "" {
			log.Fatal("cannot create a key: ", failure)
		}
		outstanding--
	}
	for i, key := range w.keys {
		d.send(uint32(i+1), key, w.value)
		outstanding++
		for outstanding >= outstandingMax {
			d.receive()
		}
	}
	for outstanding > 0 {
		d.receive()
	}
}

func report(tallies []tally, seconds float64) {
	var all tally
	for _, t := range tallies {
		all.latenciesMicros = append(all.latenciesMicros, t.latenciesMicros...)
		all.acknowledged += t.acknowledged
		all.errors += t.errors
		if t.lastError != "" {
			all.lastError = t.lastError
		}
	}
	slices.Sort(all.latenciesMicros)
	count := len(all.latenciesMicros)
	quantile := func(share float64) int64 {
		if count == 0 {
			return 0
		}
		return all.latenciesMicros[int(share*float64(count-1))]
	}
	must(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"ops": count, "secs": seconds, "ops_s": float64(count) / seconds,
		"p50_us": quantile(0.5), "p99_us": quantile(0.99), "max_us": quantile(1), "first_us": tallies[0].firstMicros,
		"acked": all.acknowledged, "errs": all.errors, "last_err": all.lastError,
	}))
}

func await(group *sync.WaitGroup) {
	timeout := time.AfterFunc(patience, func() { log.Fatal("no response for ", patience) })
	group.Wait()
	timeout.Stop()
}

func sleep(seconds float64) { time.Sleep(time.Duration(seconds * float64(time.Second))) }

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
