package regent

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"
)

// An Outcome classifies an attempt. The failures are also the conditions in Retries.On.
type Outcome string

// The outcomes of an attempt. All but the first three are failures. ServerError, and Overload with
// a status other than 502 to 504, are answers of the service, and so trip no breaker.
const (
	Undecided      Outcome = "" // A Classifier leaves the decision to the usual rules.
	Success        Outcome = "success"
	Neutral        Outcome = "neutral"         // It says nothing about the dependency's health.
	Failure        Outcome = "error"           // A transport error, or an error of a function.
	ConnectFailure Outcome = "connect_failure" // Nothing was sent.
	Timeout        Outcome = "timeout"
	GatewayError   Outcome = "gateway_error" // 502 to 504.
	ServerError    Outcome = "5xx"
	Overload       Outcome = "overload" // 429, or 5xx with Retry-After.
)

func (o Outcome) failed() bool { return o != Success && o != Neutral }

// A verdict is an outcome with what decides about a retry.
type verdict struct {
	outcome    Outcome
	retryAfter time.Duration
	status     int  // Of a failure, if it has one.
	final      bool // The attempt must not be repeated.
	pending    bool // The attempt ends later, with its body.
	canceled   bool // The caller gave up. The agent judges that, by whether other calls succeed.
}

// answered says whether the service itself answered with a failure, which then trips no breaker.
func (v verdict) answered() bool {
	switch v.outcome {
	case ServerError, Overload:
		return !isGatewayError(v.status)
	case Failure:
		return v.status != 0 && !isGatewayError(v.status)
	}
	return false
}

func isGatewayError(status int) bool { return status >= 502 && status <= 504 }

// interrupted returns the verdict if a deadline or a cancellation ended the attempt.
func (a *attempt) interrupted(err error) (verdict, bool) {
	if a.late() {
		return verdict{outcome: Timeout, final: err == nil}, true
	}
	if err == nil {
		return verdict{}, false
	}
	// Other timers for the same deadline, as in http.Client, can fire before the context's.
	if deadline, ok := a.parent.Deadline(); ok && time.Until(deadline) <= 0 {
		return verdict{outcome: Timeout, final: true}, true
	}
	return verdict{outcome: Neutral, canceled: true}, a.parent.Err() != nil || errors.Is(err, context.Canceled)
}

// judge follows the table of outcomes in the clients' README.
func judge[T any](a *attempt, result T, err error) verdict {
	if v, ok := a.interrupted(err); ok {
		return v
	}
	v := verdict{outcome: Success}
	if err != nil {
		v = classifyError(err, a.http)
	} else if resp, _ := any(result).(*http.Response); resp != nil {
		v = classifyResponse(resp)
	} else if nested := a.nested.Load(); nested != nil && nested.outcome.failed() {
		v = *nested
		v.final = true
	}
	for _, classify := range a.circuit.classifiers {
		switch outcome := a.circuit.classify(classify, result, err); {
		case outcome == Failure && v.outcome.failed():
			return v // It has the details.
		case outcome != Undecided:
			return verdict{outcome: outcome, retryAfter: v.retryAfter, status: v.status, final: v.final}
		}
	}
	return v
}

func (c *circuitState) classify(classify Classifier, result any, err error) (outcome Outcome) {
	outcome = Neutral
	defer c.survive("a classifier panicked: circuit=%q error=%v")
	return classify(result, err)
}

// survive logs a panic. It must be deferred.
func (c *circuitState) survive(format string) {
	if cause := recover(); cause != nil {
		c.client.warn(format, c.name, cause)
	}
}

// classifyError needs a single request to tell that nothing was sent.
func classifyError(err error, singleRequest bool) verdict {
	if _, ok := errors.AsType[*RejectedError](err); ok {
		return verdict{outcome: Neutral}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && singleRequest && (op.Op == "dial" || op.Op == "proxyconnect") {
		return verdict{outcome: ConnectFailure}
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return verdict{outcome: Timeout}
	}
	status := errorStatus(err, 0)
	if status >= 400 && status < 500 && status != http.StatusTooManyRequests {
		return verdict{outcome: Success}
	}
	return verdict{outcome: Failure, status: status}
}

func classifyResponse(resp *http.Response) verdict {
	switch code, after := resp.StatusCode, resp.Header.Get("Retry-After"); {
	case code == http.StatusTooManyRequests, code >= 500 && after != "":
		return verdict{outcome: Overload, retryAfter: parseRetryAfter(after), status: code}
	case isGatewayError(code):
		return verdict{outcome: GatewayError, status: code}
	case code >= 500:
		return verdict{outcome: ServerError, status: code}
	}
	return verdict{outcome: Success}
}

// parseRetryAfter accepts seconds or a date, and returns 0 for anything else.
func parseRetryAfter(text string) time.Duration {
	if n, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(n) * time.Second
	}
	if date, err := http.ParseTime(text); err == nil {
		return max(time.Until(date), 0)
	}
	return 0
}
