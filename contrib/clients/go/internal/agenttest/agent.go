// Package agenttest has a stub agent for unit tests. The conformance suite uses the real one.
package agenttest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

// Statuses for Start.
const (
	Closed = `{"state":"closed","generation":7,"admit":100}`
	Open   = `{"state":"open","generation":8,"admit":0,"retry_after_ms":3000,"reason":"errors"}`
)

// WithSettings returns the status of a closed circuit with the given members of its settings.
func WithSettings(members string) string {
	return `{"state":"closed","generation":7,"admit":100,"settings":{` + members + `}}`
}

// WithRetries returns the status of a closed circuit that retries twice on the given condition.
func WithRetries(condition string) string {
	return WithSettings(`"retries":{"max":2,"on":["` + condition + `"]},"retry_budget":{"min_per_second":100}`)
}

// An Agent serves the circuit "payments" and counts reports.
type Agent struct {
	*httptest.Server
	mu     sync.Mutex
	counts map[string]int
}

// Start returns an agent that runs until the test ends.
func Start(t *testing.T, status string) *Agent {
	a := &Agent{counts: map[string]int{}}
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/outcomes", a.count)
	mux.HandleFunc("/v1/watch", func(w http.ResponseWriter, req *http.Request) {
		for ; req.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			fmt.Fprintf(w, `{"circuits":{"payments":%s}}`+"\n", status)
			w.(http.Flusher).Flush()
		}
	})
	a.Server = httptest.NewServer(mux)
	t.Cleanup(a.Close)
	return a
}

func (a *Agent) count(w http.ResponseWriter, req *http.Request) {
	var body struct{ Outcomes []map[string]any }
	json.NewDecoder(req.Body).Decode(&body)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, item := range body.Outcomes {
		item["failed"] = item["ok"] == false
		for name, value := range item {
			if value == true {
				a.counts[name] += int(item["count"].(float64))
			}
		}
	}
	fmt.Fprint(w, "{}")
}

// Expect compares the reports with counts in alphabetical order, such as "failed:1 started:1".
func (a *Agent) Expect(t *testing.T, want string) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if got := fmt.Sprint(a.counts); got != "map["+want+"]" {
		t.Errorf("reported %s, want %s", got, want)
	}
}
