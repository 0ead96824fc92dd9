// Command etcd measures etcd's write throughput and latency, for comparison with
// bench_commits.
//
//	etcd ENDPOINT,... CLIENTS SECONDS [PKI]
//
// PKI is a directory with ca.pem, cert.pem and key.pem for mutual TLS. Each client
// writes 256-byte values to its own key at the leader, with one put outstanding. Eight
// clients share a connection. The output is rate PER_SECOND, p50 MS, p95 MS and p99 MS.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	valueBytes = 256
	clientsMax = 512
	perConn    = 8 // clients per connection
	warmUp     = 500 * time.Millisecond
	dialMax    = 5 * time.Second
)

var tlsConfig *tls.Config // nil for plaintext

func credentials(folder string) error {
	pair, err := tls.LoadX509KeyPair(filepath.Join(folder, "cert.pem"),
		filepath.Join(folder, "key.pem"))
	if err != nil {
		return err
	}
	authority, err := os.ReadFile(filepath.Join(folder, "ca.pem"))
	if err != nil {
		return err
	}
	tlsConfig = &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	if !tlsConfig.RootCAs.AppendCertsFromPEM(authority) {
		return fmt.Errorf("no CA certificate in %s", folder)
	}
	return nil
}

func dial(endpoints []string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: endpoints, DialTimeout: dialMax, TLS: tlsConfig,
	})
}

// leader returns the leader's endpoint.
func leader(endpoints []string) (string, error) {
	client, err := dial(endpoints)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), dialMax)
	defer cancel()
	for _, endpoint := range endpoints {
		status, err := client.Status(ctx, endpoint)
		if err == nil && status.Leader == status.Header.MemberId {
			return endpoint, nil
		}
	}
	return "", fmt.Errorf("no leader among %v", endpoints)
}

type writer struct {
	kv        clientv3.KV
	i         int
	latencies []time.Duration
	err       error
}

// run puts values sequentially, and records the latency of those between begin and end.
func (c *writer) run(begin, end time.Time) {
	random := make([]byte, valueBytes/2)
	key := fmt.Sprintf("bench/load/pool/client-%d", c.i)
	for {
		rand.Read(random)
		sent := time.Now()
		if sent.After(end) {
			return
		}
		_, c.err = c.kv.Put(context.Background(), key, hex.EncodeToString(random))
		if c.err != nil {
			return
		}
		if now := time.Now(); sent.After(begin) && now.Before(end) {
			c.latencies = append(c.latencies, now.Sub(sent))
		}
	}
}

func connect(endpoint string, clients int) ([]*writer, error) {
	var writers []*writer
	var client *clientv3.Client
	for i := range clients {
		if i%perConn == 0 {
			var err error
			client, err = dial([]string{endpoint})
			if err != nil {
				return nil, err
			}
		}
		writers = append(writers, &writer{kv: client, i: i})
	}
	return writers, nil
}

func measure(endpoints []string, clients int, duration time.Duration) error {
	endpoint, err := leader(endpoints)
	if err != nil {
		return err
	}
	writers, err := connect(endpoint, clients)
	if err != nil {
		return err
	}
	var all sync.WaitGroup
	begin := time.Now().Add(warmUp)
	for _, c := range writers {
		all.Go(func() { c.run(begin, begin.Add(duration)) })
	}
	all.Wait()
	var latencies []time.Duration
	for _, c := range writers {
		if c.err != nil {
			return c.err
		}
		latencies = append(latencies, c.latencies...)
	}
	if len(latencies) == 0 {
		return fmt.Errorf("no write was committed")
	}
	slices.Sort(latencies)
	fmt.Printf("rate %.0f\n", float64(len(latencies))/duration.Seconds())
	for _, percent := range []int{50, 95, 99} {
		at := latencies[(len(latencies)-1)*percent/100]
		fmt.Printf("p%d %.3f\n", percent, float64(at.Nanoseconds())/1e6)
	}
	return nil
}

func main() {
	var clients, seconds int
	var err error
	if len(os.Args) == 4 || len(os.Args) == 5 {
		clients, err = strconv.Atoi(os.Args[2])
		if err == nil {
			seconds, err = strconv.Atoi(os.Args[3])
		}
	}
	if err != nil || clients < 1 || clients > clientsMax || seconds < 1 {
		fmt.Fprintln(os.Stderr, "usage: etcd ENDPOINT,... CLIENTS SECONDS [PKI]")
		os.Exit(2)
	}
	if len(os.Args) == 5 {
		err = credentials(os.Args[4])
	}
	if err == nil {
		err = measure(strings.Split(os.Args[1], ","), clients, time.Duration(seconds)*time.Second)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "etcd:", err)
		os.Exit(1)
	}
}
