// Package regent guards calls with the circuits of a local Regent agent, and reports a server's
// load to it.
//
// The agent decides when a circuit opens. This package watches the agent's state, enforces the
// circuit's timeout, retries, retry budget and concurrency limit, and reports outcomes in batches.
// A call through a closed circuit does no I/O of its own. Without an agent, a local breaker
// decides.
package regent

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

const (
	defaultURL       = "http://127.0.0.1:7420"
	noAgent          = "none"
	maxCircuits      = 256 // The agent's limit for one watch.
	maxDerived       = 128 // The share of that for hosts and instances.
	maxUnwatched     = 1024
	derivedIdleTime  = 5 * time.Minute // Then a host or an instance leaves the watch.
	maxNameBytes     = 512
	maxConnections   = 16
	maxResponseBytes = 16 << 20
	maxErrorBytes    = 512
	warningInterval  = time.Minute
)

// Config configures a Client. The zero value is valid.
type Config struct {
	// URL is the agent's address. The default is $REGENT_AGENT_URL, or http://127.0.0.1:7420.
	// "none" selects a local client, as NewLocal does.
	URL string
	// Token is a bearer token for the agent. The default is $REGENT_AGENT_TOKEN.
	Token string
	// TokenFile is read for every request if there is no Token, so that it can be rotated. The
	// default is $REGENT_AGENT_TOKEN_FILE.
	TokenFile string
	// TLS configures connections to an https URL. The default trusts the PEM certificates in the
	// file $REGENT_AGENT_CA_FILE, or else those of the system.
	TLS *tls.Config
	// Logf receives warnings. The default is log.Printf.
	Logf func(format string, args ...any)
}

// A Client is a connection to an agent. It is safe for concurrent use. Most programs need only
// the package's functions, which use the Default client.
type Client struct {
	source     string // A random ID, by which the agent tells processes apart.
	config     Config
	transport  *http.Transport
	ctx        context.Context // Ends at Close.
	cancel     context.CancelFunc
	workers    sync.WaitGroup
	added      signal // The watch lacks a circuit.
	urgent     signal // An outcome should not wait for the next batch.
	dropped    atomic.Int64
	absent     atomic.Pointer[signal] // Closed while calls must not wait for the agent.
	clock      func() time.Duration   // Of the local breakers.
	warnedFull atomic.Bool
	observer   atomic.Pointer[Observer]

	mu        sync.RWMutex
	circuits  map[string]*Circuit
	derived   int // How many of them are hosts or instances.
	unwatched lru[Circuit]
	targets   map[string]*target
	warned    map[string]time.Time
}

// New returns a Client that connects in the background. The caller must close it.
func New(config Config) *Client {
	if config.URL == "" {
		config.URL = os.Getenv("REGENT_AGENT_URL")
	}
	if config.URL == "" {
		config.URL = defaultURL
	}
	config.URL = strings.TrimRight(config.URL, "/")
	if config.Token == "" && config.TokenFile == "" {
		config.Token = os.Getenv("REGENT_AGENT_TOKEN")
		config.TokenFile = os.Getenv("REGENT_AGENT_TOKEN_FILE")
	}
	if config.Logf == nil {
		config.Logf = log.Printf
	}
	logf := config.Logf
	config.Logf = func(format string, args ...any) {
		defer func() { _ = recover() }() // On one of the client's goroutines, it would end the program.
		logf(format, args...)
	}
	if path := os.Getenv("REGENT_AGENT_CA_FILE"); config.TLS == nil && path != "" && config.URL != noAgent {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		if pem, err := os.ReadFile(path); err != nil {
			config.Logf("regent: cannot read REGENT_AGENT_CA_FILE: %v", err)
		} else if !config.TLS.RootCAs.AppendCertsFromPEM(pem) {
			config.Logf("regent: REGENT_AGENT_CA_FILE has no certificate: %s", path)
		}
	}
	c := &Client{
		source: strconv.FormatUint(rand.Uint64(), 16),
		config: config,
		// Unlike http.DefaultTransport, this ignores proxy variables. It closes idle connections
		// before the agent does, because a report that loses that race is not sent again.
		transport: &http.Transport{
			TLSClientConfig:     config.TLS,
			MaxConnsPerHost:     maxConnections,
			MaxIdleConnsPerHost: maxConnections,
			IdleConnTimeout:     3 * time.Second,
		},
		clock:    monotonic,
		added:    make(signal, 1),
		urgent:   make(signal, 1),
		circuits: map[string]*Circuit{},
		targets:  map[string]*target{},
		warned:   map[string]time.Time{},
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	absent := make(signal)
	c.absent.Store(&absent)
	if c.local() {
		return c
	}
	c.workers.Go(c.watchLoop)
	c.workers.Go(c.reportLoop)
	c.workers.Go(c.signalLoop)
	return c
}

// NewLocal returns a Client without an agent, for example for unit tests. It opens no connection
// and needs no Close. Its breakers read clock, unless that is nil.
func NewLocal(clock func() time.Time) *Client {
	c := New(Config{URL: noAgent})
	if clock != nil {
		origin := clock()
		c.clock = func() time.Duration { return clock().Sub(origin) }
	}
	return c
}

func (c *Client) local() bool { return c.config.URL == noAgent }

var defaultClient = sync.OnceValue(func() *Client { return New(Config{}) })

// Default returns the process's shared Client, which the environment configures.
func Default() *Client { return defaultClient() }

// For returns the Default client's circuit of the given name.
func For(name string) *Circuit { return Default().Circuit(name) }

// Close closes the Default client. Call it before the program exits.
func Close() { Default().Close() }

// Close sends the remaining outcomes and disconnects. Local breakers decide about later calls.
func (c *Client) Close() {
	c.cancel()
	c.workers.Wait()
	c.transport.CloseIdleConnections()
}

// Circuit returns the circuit of the given name, such as "payments" or "payments@i-7". A client
// watches at most 256 circuits. Further ones have only their local breaker, and cause a warning.
func (c *Client) Circuit(name string) *Circuit { return c.circuit(name, false) }

func (c *Client) circuit(name string, derived bool) *Circuit {
	if circuit := c.use(name, derived); circuit != nil {
		return circuit
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unwatched.use(name, maxUnwatched, func() *Circuit { return newCircuit(c, name, false) })
}

// watchInstance returns the circuit NAME@INSTANCE, or nil if it cannot be watched.
func (c *Client) watchInstance(name string) *circuitState {
	if circuit := c.use(name, true); circuit != nil {
		return circuit.circuitState
	}
	return nil
}

// use is like find, and keeps the circuit in the watch: for a while if it is derived, else forever.
func (c *Client) use(name string, derived bool) *Circuit {
	var expires int64
	if derived {
		expires = int64(monotonic() + derivedIdleTime)
	}
	circuit := c.find(name, derived, expires)
	for circuit != nil {
		if old := circuit.expires.Load(); old == 0 || circuit.expires.CompareAndSwap(old, expires) {
			break
		}
	}
	return circuit
}

// find returns a circuit of the watch, which it adds if necessary, or nil if it cannot.
func (c *Client) find(name string, derived bool, expires int64) *Circuit {
	c.mu.RLock()
	circuit := c.circuits[name]
	c.mu.RUnlock()
	if circuit != nil {
		return circuit
	}
	if err := validateName(name); err != nil {
		c.warn("cannot watch a circuit, so its local breaker decides: circuit=%q error=%v", name, err)
		return nil
	}
	c.mu.Lock()
	circuit = c.circuits[name]
	if circuit == nil && (derived || c.unwatched.index[name].value == nil) && len(c.circuits) < maxCircuits &&
		(!derived || c.derived < maxDerived) {
		circuit = newCircuit(c, name, !c.local())
		circuit.expires.Store(expires)
		if c.circuits[name] = circuit; derived {
			c.derived++
		}
		c.added.notify()
	}
	c.mu.Unlock()
	if circuit == nil && !c.local() && !c.warnedFull.Swap(true) {
		c.warn("the watch is full, so further circuits have only a local breaker: circuit=%q limit=%d "+
			"hosts_and_instances=%d", name, maxCircuits, maxDerived)
	}
	return circuit
}

// forgetIdle makes room for the hosts and instances that replace those no longer in use.
func (c *Client) forgetIdle(now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, circuit := range c.circuits {
		if expires := circuit.expires.Load(); expires != 0 && expires < int64(now) {
			delete(c.circuits, name)
			c.derived--
		}
	}
}

// validateName keeps a name that the agent would refuse out of the requests that all names share.
func validateName(name string) error {
	invalid := func(r rune) bool { return r == ',' || r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	if name == "" || len(name) > maxNameBytes || strings.IndexFunc(name, invalid) >= 0 {
		return fmt.Errorf("a name needs 1 to %d bytes of printable text without commas", maxNameBytes)
	}
	return nil
}

// Dropped returns the number of reports that were lost, because a buffer was full or the agent
// did not accept them.
func (c *Client) Dropped() int64 { return c.dropped.Load() }

// warn logs each kind of message at most once per warningInterval.
func (c *Client) warn(format string, args ...any) {
	c.mu.Lock()
	due := time.Since(c.warned[format]) >= warningInterval
	if due {
		c.warned[format] = time.Now()
	}
	c.mu.Unlock()
	if due {
		c.config.Logf("regent: "+format, args...)
	}
}

// open sends a GET request, or a POST request if there is a body, and returns the response body.
func (c *Client) open(ctx context.Context, path string, body any) (io.ReadCloser, error) {
	method, encoded := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := encode(encoded, body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.config.URL+path, encoded)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	token := c.config.Token
	if token == "" && c.config.TokenFile != "" {
		text, err := os.ReadFile(c.config.TokenFile)
		if err != nil {
			return nil, err
		}
		token = strings.TrimSpace(string(text))
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
		return nil, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(text))
	}
	return resp.Body, nil
}

// encode writes JSON. Metadata can have a MarshalJSON method that panics.
func encode(w io.Writer, value any) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot encode the request: %v", cause)
		}
	}()
	return json.NewEncoder(w).Encode(value)
}

// request is like open, but decodes the response into result, unless that is nil.
func (c *Client) request(ctx context.Context, timeout time.Duration, path string, body, result any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stream, err := c.open(ctx, path, body)
	if err != nil {
		return err
	}
	defer stream.Close()
	text, err := io.ReadAll(io.LimitReader(stream, maxResponseBytes))
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}

// snapshot returns the values of one of the client's maps.
func snapshot[T any](c *Client, m map[string]T) []T {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Values(m))
}

// A signal wakes one goroutine. Notifications coalesce.
type signal chan struct{}

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

var epoch = time.Now()

// monotonic reads one clock, whereas time.Now reads two.
func monotonic() time.Duration { return time.Since(epoch) }
