package gotypes

import (
	"container/list"
	"errors"
	"io"
	"math/big"
	"net/url"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

type login struct {
	Name     string
	password string
}

type maskedLogin struct{ password string }

func (maskedLogin) MarshalText() ([]byte, error) { return []byte("***"), nil }

// maskedByPointer has a method that encoding/json calls only for a value with an address.
type maskedByPointer login

func (*maskedByPointer) MarshalText() ([]byte, error) { return []byte("***"), nil }

func TestUndeclaredValuesPublishNoUnexportedData(t *testing.T) {
	type day time.Time
	type embedding struct{ *login }
	type ring struct{ Next *ring }
	type harmless struct {
		N       int
		mu      sync.Mutex
		out     io.Writer
		hook    func()
		cache   map[string]int
		tagged  string `farm:"-"`
		skipped login  `json:"-"`
	}
	secret, linked, circle := login{"Ann", "hunter2"}, list.New(), &ring{}
	linked.PushBack(secret)
	circle.Next = circle
	locked := &harmless{N: 1, out: os.Stderr, hook: func() {}, cache: map[string]int{}, tagged: "hunter2", skipped: secret}
	locked.mu.Lock()

	for _, v := range []any{secret, &secret, []login{{}, secret}, map[string]any{"a": []any{&secret}}, map[login]int{secret: 1},
		embedding{&secret}, linked, maskedByPointer(secret), struct{ password string }{"hunter2"}} {
		_, err := Loose.EncodeAndWarn(reflect.ValueOf(v), func(string) {})
		if err == nil || !strings.Contains(err.Error(), "unexported field password") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%T: the error is %v", v, err)
		}
	}
	for _, v := range []any{nil, login{Name: "Ann"}, embedding{&login{Name: "Ann"}}, locked, circle, maskedLogin{"hunter2"}, (*maskedByPointer)(&secret),
		time.Now(), day(time.Unix(5, 0).UTC()), big.NewInt(5), errors.New("e"), url.URL{Host: "h"}} {
		unit, err := Loose.EncodeAndWarn(reflect.ValueOf(v), func(warning string) { t.Errorf("%T: %s", v, warning) })
		if err != nil || strings.Contains(string(unit), "hunter2") {
			t.Errorf("%T: %q, %v", v, unit, err)
		}
	}
}
