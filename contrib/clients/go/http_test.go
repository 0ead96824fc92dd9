package regent

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"regent.example/regent/internal/agenttest"
)

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func send(t *testing.T, client *http.Client, req *http.Request) *http.Response {
	t.Helper()
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func get(url string) *http.Request {
	req, _ := http.NewRequest("GET", url, nil)
	return req
}

func TestTransportRetriesOnlyWhatIsSafe(t *testing.T) {
	const once, thrice = "failed:1 started:1", "failed:3 retry:2 started:3"
	for name, test := range map[string]struct {
		method, key, retryAfter, on string
		replayable                  bool
		reports                     string
	}{
		"PUT":              {"PUT", "", "", "5xx", true, thrice},
		"streamed body":    {"PUT", "", "", "5xx", false, once},
		"POST":             {"POST", "", "", "5xx", true, once},
		"POST with a key":  {"POST", "k", "", "gateway_error", true, thrice},
		"overload":         {"PUT", "", "0", "5xx", true, "failed:1 overload:1 started:1"},
		"overload retried": {"PUT", "", "0", "overload", true, "failed:3 overload:3 retry:2 started:3"},
		"long Retry-After": {"PUT", "", "99999999999", "overload", true, "failed:1 overload:1 started:1"},
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t, agenttest.WithRetries(test.on), test.reports)
			req, _ := http.NewRequest(test.method, serve(t, func(w http.ResponseWriter, req *http.Request) {
				body, _ := io.ReadAll(req.Body)
				w.Header().Set("Retry-After", test.retryAfter)
				w.WriteHeader(503)
				w.Write(body)
			}), strings.NewReader("order"))
			req.Header.Set("Idempotency-Key", test.key)
			if !test.replayable {
				req.GetBody = nil
			}
			body, _ := io.ReadAll(send(t, &http.Client{Transport: c.Transport(nil)}, req).Body)
			equal(t, string(body), "order")
		})
	}
}

func TestBodyHoldsTheSlotAndTheContext(t *testing.T) {
	unreadTime = time.Hour
	defer func() { unreadTime = time.Second }()
	c := start(t, agenttest.WithSettings(`"timeout_ms":600000,"max_concurrency":1`), "ok:2 rejected:1 started:2")
	client := &http.Client{Transport: c.Transport(nil)}
	req := get(serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "text") }))
	resp := send(t, client, req)
	_, err := client.Do(req)
	is(t, err, ErrConcurrencyLimit)
	is(t, resp.Request.Context().Err(), nil)
	io.ReadAll(resp.Body)
	is(t, resp.Request.Context().Err(), context.Canceled)
	send(t, client, req)
}

func TestUnreadBodyAndStreamFreeTheirPlace(t *testing.T) {
	for _, kind := range []string{"text/plain", "text/event-stream"} {
		kind, c := kind, NewLocal(nil).Circuit("a")
		resp := send(t, &http.Client{Transport: c.Transport(nil)}, get(serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", kind)
			io.WriteString(w, "text")
		})))
		for c.Metrics().InFlight > 0 {
			time.Sleep(10 * time.Millisecond)
		}
		equal(t, c.Metrics().Successes == 1, kind == "text/plain")
		text, _ := io.ReadAll(resp.Body)
		equal(t, c.Metrics(), Metrics{State: Closed, Source: "local", Successes: 1})
		equal(t, string(text), "text")
	}
}

func TestResponseOfAFunctionKeepsItsContext(t *testing.T) {
	req := get(serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "text") }))
	resp, err := Call(background, NewLocal(nil).Circuit("a"), func(ctx context.Context) (*http.Response, error) {
		return http.DefaultClient.Do(req.WithContext(ctx))
	})
	is(t, err, nil)
	is(t, resp.Request.Context().Err(), nil)
	resp.Body.Close()
	is(t, resp.Request.Context().Err(), context.Canceled)
}

func TestMiddlewareCountsErrorsAndPanics(t *testing.T) {
	c, panics := start(t, agenttest.Closed, "failed:3 ok:2").client, 0
	for _, handle := range []func(http.ResponseWriter){
		func(w http.ResponseWriter) { w.WriteHeader(404) },
		func(w http.ResponseWriter) { w.(http.Flusher).Flush(); w.WriteHeader(500) },
		func(w http.ResponseWriter) { w.WriteHeader(103); w.WriteHeader(500) },
		func(w http.ResponseWriter) { w.WriteHeader(503) },
		func(w http.ResponseWriter) { panic("bug") },
	} {
		func() {
			defer func() {
				if recover() != nil {
					panics++
				}
			}()
			c.Middleware("web", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, canHijack := w.(http.Hijacker)
				equal(t, canHijack, false)
				handle(w)
			})).ServeHTTP(httptest.NewRecorder(), get("/"))
		}()
	}
	equal(t, panics, 1)
	equal(t, c.targets["web"].inFlight.value, 0)
}

func TestUpgradePassesTransportAndMiddleware(t *testing.T) {
	c := start(t, agenttest.WithSettings(`"timeout_ms":600000`), "ok:2 started:1")
	url := serve(t, c.client.Middleware("web", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = w.(http.Flusher)
		conn, _, _ := w.(http.Hijacker).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
		io.CopyN(conn, conn, 4)
	})).ServeHTTP)
	conn := send(t, &http.Client{Transport: c.Transport(nil)}, get(url)).Body.(io.ReadWriter)
	io.WriteString(conn, "ping")
	echo, _ := io.ReadAll(conn)
	equal(t, string(echo), "ping")
}

func TestInFlightIsATimeAverage(t *testing.T) {
	var g gauge
	g.add(2, time.Second)
	g.add(-1, 2*time.Second)
	equal(t, g.takeAverage(3*time.Second), 1)
	g.add(-1, 4*time.Second)
	equal(t, g.takeAverage(7*time.Second), 0.25)
}
