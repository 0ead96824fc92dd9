package regent

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
)

type statusError struct {
	StatusCode int
	cause      error
}

func (e *statusError) Error() string { return http.StatusText(e.StatusCode) }
func (e *statusError) Unwrap() error { return e.cause }

type responseError struct {
	error
	Response *http.Response
}

type joinedError struct{ causes []error }

func (e *joinedError) Error() string   { return fmt.Sprint(e.causes) }
func (e *joinedError) Unwrap() []error { return e.causes }

func TestOnlyErrorsWithoutAnAnswerTrip(t *testing.T) {
	for name, test := range map[string]struct {
		err      error
		state    State
		failures int64
	}{
		"broken 200":  {&statusError{200, nil}, Open, 5},
		"404":         {&statusError{404, nil}, Closed, 0},
		"429":         {&statusError{429, nil}, Closed, 5},
		"503":         {&statusError{503, nil}, Open, 5},
		"wrapped 500": {fmt.Errorf("pay: %w", &statusError{500, nil}), Closed, 5},
		"made-up 500": {&statusError{500, &net.OpError{Err: os.ErrClosed}}, Open, 5},
		"broken body": {&statusError{500, io.ErrUnexpectedEOF}, Open, 5},
		"500 for 503": {&statusError{500, &statusError{503, nil}}, Open, 5},
		"502 for 500": {&statusError{502, &statusError{500, nil}}, Closed, 5},
		"other cause": {&statusError{500, os.ErrInvalid}, Closed, 5},
		"joined 500":  {&joinedError{[]error{os.ErrInvalid, &statusError{500, nil}}}, Closed, 5},
		"joined dial": {&statusError{500, &joinedError{[]error{&net.DNSError{}}}}, Open, 5},
		"response":    {responseError{os.ErrInvalid, &http.Response{StatusCode: 500}}, Closed, 5},
		"no response": {responseError{os.ErrInvalid, nil}, Open, 5},
	} {
		t.Run(name, func(t *testing.T) {
			c := New(Config{URL: "none"}).Circuit("payments")
			for i := 0; i < 5; i++ {
				is(t, c.Do(background, func(context.Context) error { return test.err }), test.err)
			}
			equal(t, c.State(), test.state)
			equal(t, c.Metrics().Failures, test.failures)
		})
	}
}
