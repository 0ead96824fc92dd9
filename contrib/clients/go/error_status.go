package regent

import (
	"errors"
	"io"
	"net"
	"net/http"
	"reflect"
)

// grpcStatuses has the HTTP status for each gRPC code, as google.rpc.Code maps them. OK and
// Canceled have none, because they say nothing about a failure of the service.
var grpcStatuses = [...]int{0, 0, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401}

// errorStatus returns the status of the answer that err or one of its causes carries, or else the
// status that the errors around it have stated. The innermost status or transport error decides,
// because a program that wraps an error may make up a status for it. A transport error gives 0.
func errorStatus(err error, outer int) (status int) {
	defer func() { _ = recover() }() // The methods of an arbitrary error can panic.
	for status = outer; err != nil; err = errors.Unwrap(err) {
		if own := ownStatus(err); own >= 300 && own <= 599 {
			status = own
		} else if _, ok := err.(net.Error); ok || err == io.ErrUnexpectedEOF {
			status = 0
		}
		// In "%w: %w", the cause comes last.
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			for _, each := range joined.Unwrap() {
				status = errorStatus(each, status)
			}
		}
	}
	return status
}

// ownStatus uses reflection, so that this module depends on none of the libraries.
func ownStatus(err error) int {
	switch e := err.(type) {
	case interface{ StatusCode() int }:
		return e.StatusCode()
	case interface{ HTTPStatusCode() int }:
		return e.HTTPStatusCode()
	}
	value := reflect.ValueOf(err)
	if method := value.MethodByName("GRPCStatus"); method.IsValid() {
		code := method.Call(nil)[0].MethodByName("Code").Call(nil)[0].Uint()
		if code < uint64(len(grpcStatuses)) {
			return grpcStatuses[code]
		}
	}
	if value = reflect.Indirect(value); value.Kind() != reflect.Struct {
		return 0
	}
	if field := value.FieldByName("StatusCode"); field.CanInt() {
		return int(field.Int())
	}
	if field := value.FieldByName("Response"); field.IsValid() {
		if resp, _ := field.Interface().(*http.Response); resp != nil {
			return resp.StatusCode
		}
	}
	return 0
}
