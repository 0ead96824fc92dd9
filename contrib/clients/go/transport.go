package regent

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// Transport returns a RoundTripper that guards base with a circuit of the Default client.
// A nil base means http.DefaultTransport.
func Transport(circuit string, base http.RoundTripper) http.RoundTripper {
	return For(circuit).Transport(base)
}

// Transport returns a RoundTripper that guards base. A nil base means http.DefaultTransport.
//
// A rejected request fails with a *RejectedError. The response header decides the outcome. The
// timeouts and the concurrency limit apply until the body has been read or closed.
func (c *Circuit) Transport(base http.RoundTripper) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	return &transport{circuit: c, base: base}
}

type transport struct {
	circuit *Circuit
	base    http.RoundTripper
}

func (t *transport) CloseIdleConnections() {
	(&http.Client{Transport: t.base}).CloseIdleConnections()
}

func (t *transport) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	hasBody, sent := req.Body != nil && req.Body != http.NoBody, false
	held, rejection := t.circuit.run(req.Context(), func(ctx context.Context) attemptResult {
		attempt := req.WithContext(ctx)
		if sent && hasBody {
			var bodyErr error
			if attempt.Body, bodyErr = req.GetBody(); bodyErr != nil {
				return attemptResult{Outcome: Neutral}
			}
		}
		if resp != nil && resp.Body != nil {
			resp.Body.Close() // Draining it could block for the rest of the timeout.
		}
		sent = true
		resp, err = t.base.RoundTrip(attempt)
		result := classifyResponse(resp, err)
		result.NonIdempotent, result.Final = !isIdempotent(req), hasBody && req.GetBody == nil
		return result
	})
	switch {
	case rejection != nil:
		if hasBody {
			req.Body.Close()
		}
		return nil, rejection
	case err != nil, resp.Body == nil, resp.Body == http.NoBody,
		resp.StatusCode == http.StatusSwitchingProtocols:
		held.release()
	default:
		resp.Body = &responseBody{ReadCloser: resp.Body, held: held}
	}
	return resp, err
}

// isIdempotent follows RFC 9110, section 9.2.2.
func isIdempotent(req *http.Request) bool {
	switch req.Method {
	case "", "GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE":
		return true
	}
	return req.Header.Get("Idempotency-Key") != ""
}

func classifyResponse(resp *http.Response, err error) attemptResult {
	if err != nil {
		var op *net.OpError
		if errors.As(err, &op) && (op.Op == "dial" || op.Op == "proxyconnect") {
			return attemptResult{Outcome: ConnectFailure}
		}
		return attemptResult{Outcome: classifyError(err)}
	}
	switch code, after := resp.StatusCode, resp.Header.Get("Retry-After"); {
	case code == http.StatusTooManyRequests, code >= 500 && after != "":
		return attemptResult{Outcome: Overload, RetryAfter: parseRetryAfter(after)}
	case code >= 502 && code <= 504:
		return attemptResult{Outcome: GatewayError}
	case code >= 500:
		return attemptResult{Outcome: ServerError}
	}
	return attemptResult{Outcome: Success}
}

// parseRetryAfter accepts seconds or a date, and returns 0 for anything else.
func parseRetryAfter(text string) time.Duration {
	if n, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(n) * time.Second
	}
	if date, err := http.ParseTime(text); err == nil {
		if delay := time.Until(date); delay > 0 {
			return delay
		}
	}
	return 0
}

// responseBody ends a call when the caller has finished with the response.
type responseBody struct {
	io.ReadCloser
	held resources
	once sync.Once
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.once.Do(b.held.release)
	}
	return n, err
}

func (b *responseBody) Close() error {
	defer b.once.Do(b.held.release)
	return b.ReadCloser.Close()
}
