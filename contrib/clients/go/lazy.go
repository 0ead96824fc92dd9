package regent

import (
	"errors"
	"fmt"
	"reflect"
)

// ErrLazyResult is the error of Call for a function that returns a channel or an iterator. Their
// errors come after the function has returned, so every such call would count as a success.
var ErrLazyResult = errors.New("the circuit would not see its errors")

// refuseLazy returns an error for a channel, or for a function such as an iter.Seq.
func (c *circuitState) refuseLazy(result any) error {
	t := reflect.TypeOf(result)
	if t == nil || !(t.Kind() == reflect.Chan && t.ChanDir() != reflect.SendDir || isIterator(t)) {
		return nil
	}
	return fmt.Errorf("regent: cannot guard a call to %s that returns %v: %w: "+
		"range over it inside the function, or use OpenStream", c.name, t, ErrLazyResult)
}

func isIterator(t reflect.Type) bool {
	if t.Kind() != reflect.Func || t.NumIn() != 1 || t.NumOut() != 0 {
		return false
	}
	yield := t.In(0)
	return yield.Kind() == reflect.Func && yield.NumOut() == 1 && yield.Out(0).Kind() == reflect.Bool
}
