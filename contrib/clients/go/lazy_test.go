package regent

import (
	"context"
	"strings"
	"testing"
)

func TestLazyResultIsRefusedAndAnOrdinaryOneIsNot(t *testing.T) {
	c := NewLocal(nil).Circuit("payments")
	call := func(result any) error {
		_, err := CallWithFallback(background, c, func(context.Context) (any, error) { return result, nil },
			func(error) (any, error) { return nil, nil })
		return err
	}
	is(t, call(make(<-chan int)), ErrLazyResult)
	is(t, call(func(yield func(int, error) bool) {}), ErrLazyResult)
	for _, ordinary := range []any{nil, []int{1}, strings.NewReader(""), func() {}} {
		is(t, call(ordinary), nil)
	}
	_, err := Call(background, c, func(context.Context) (chan int, error) { panic("its type is enough") })
	is(t, err, ErrLazyResult)
	equal(t, c.Metrics(), Metrics{State: Closed, Source: "local", Successes: 4, Neutral: 2})
}
