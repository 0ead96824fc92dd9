package regent

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"regent.example/regent/internal/agenttest"
)

type unencodable struct{}

func (unencodable) MarshalJSON() ([]byte, error) { panic("broken") }

func TestPanickingLoggerDoesNotEndTheProgram(t *testing.T) {
	client := New(Config{URL: agenttest.Start(t, "null").URL, Logf: func(string, ...any) { panic("broken") }})
	defer client.Close()
	is(t, client.Circuit("payments").Ready(background), nil)
}

func TestFailedOrMalformedCheckIsDecidedLocally(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer agent.Close()
	client := New(Config{URL: agent.URL, Logf: t.Logf})
	defer client.Close()
	for _, role := range []any{"admin", unencodable{}, func() {}} {
		c := newCircuit(client, "payments", false)
		c.update(&status{State: Open, Admit: 50})
		ctx := WithMetadata(background, map[string]any{"role": role})
		is(t, c.Do(ctx, succeed), ErrOpen)
		is(t, c.Do(ctx, succeed), nil)
	}
}

func TestHugeTimeoutDoesNotExpireAtOnce(t *testing.T) {
	c := start(t, agenttest.WithSettings(`"timeout_ms":1e300`), "ok:1 started:1")
	is(t, c.Do(background, context.Context.Err), nil)
}
