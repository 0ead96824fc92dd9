// Command dependency is the faulty service of bench_breakers.py. It prints its port, and then the
// time of each request in seconds since the start of the fault. It exits at the end of its input.
package main

import (
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	healthyLatency  = 20 * time.Millisecond
	slowLatency     = 4 * time.Second
	endpointLatency = 300 * time.Millisecond
	endpointShare   = 0.8 // of the calls go to the endpoint that hangs
	errorRate       = 0.4
	serviceTime     = 100 * time.Millisecond // of a worker
	maxQueue        = 1 << 20                // More than a run sends.
)

type job struct {
	queued time.Time
	done   chan struct{}
}

// work serves the queue in order, whether or not the caller still waits. It sleeps until absolute
// times, so that late wakeups on a busy machine do not lower the capacity.
func work(queue <-chan job) {
	var free time.Time
	for job := range queue {
		if job.queued.After(free) {
			free = job.queued
		}
		free = free.Add(serviceTime)
		time.Sleep(time.Until(free))
		close(job.done)
	}
}

func main() {
	fault := flag.String("fault", "", "hang, down, errors, slow, endpoint or queue; none if empty")
	client := flag.Int("client", -1, "the only client whose calls have the fault; all if negative")
	start := flag.Float64("start", 0, "Unix time at which the fault starts")
	duration := flag.Float64("duration", 0, "length of the fault in seconds")
	capacity := flag.Float64("capacity", 50, "requests per second, for queue")
	flag.Parse()
	queue := make(chan job, maxQueue)
	for range int(*capacity * serviceTime.Seconds()) {
		go work(queue)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(listener.Addr().(*net.TCPAddr).Port)
	// With HTTP/1.1, every timeout would cost a new connection, and an overload most of the CPU.
	server := http.Server{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxQueue}}
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		now := float64(time.Now().UnixMicro())/1e6 - *start
		fmt.Printf("%.3f\n", now)
		// The plan supplies the random number, so that all contenders have the same luck.
		var draw float64
		var from int
		fmt.Sscanf(req.URL.RawQuery, "%f,%d", &draw, &from)
		healthy := *fault == "" || now < 0 || now >= *duration || (*client >= 0 && from != *client)
		switch {
		case *fault == "queue":
			done := make(chan struct{})
			queue <- job{time.Now(), done}
			select {
			case <-done:
			case <-req.Context().Done():
			}
		case *fault == "endpoint" && draw < endpointShare && healthy:
			time.Sleep(endpointLatency)
		case *fault == "endpoint" && draw >= endpointShare, healthy:
			time.Sleep(healthyLatency)
		case *fault == "hang" || *fault == "endpoint":
			<-req.Context().Done()
		case *fault == "down":
			w.WriteHeader(http.StatusServiceUnavailable)
		case *fault == "slow":
			time.Sleep(slowLatency)
		case *fault == "errors":
			time.Sleep(healthyLatency)
			if draw < errorRate {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
	})
	go server.Serve(listener)
	io.Copy(io.Discard, os.Stdin)
}
