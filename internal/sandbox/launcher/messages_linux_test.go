//go:build linux && (amd64 || arm64) && !portable

package launcher

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"syscall"
	"testing"

	"farm/internal/sandbox/restrict"
)

func TestOrderArrivesWhole(t *testing.T) {
	want := Order{
		Executable: "/bin/p",
		Folder:     "/work",
		Args:       []string{"p", "", "\xff"},
		Env:        []string{"A=1"},
		Plan: restrict.Plan{
			Denied: restrict.Rights{Files: 1 << 40, Network: 2, Scopes: 3},
			Paths:  []restrict.Path{{Name: "/a", Access: 4, Kind: restrict.Lasting}},
			Filter: []syscall.SockFilter{{Code: 1<<16 - 1, Jt: 255, Jf: 6, K: 1<<32 - 1}},
		},
		Plain:  true,
		Limits: []Limit{{Resource: 7, Value: 1 << 50, Final: true}},
	}
	if got, err := readOrder(bytes.NewReader(want.Encode())); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestOnlyAClosedLinkMeansSuccess(t *testing.T) {
	want := Answer{Text: "refused", Cause: syscall.EPERM, Start: syscall.ENOEXEC}
	message := want.encode()
	if got, err := ReadAnswer(bytes.NewReader(message)); got != want || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	for size := range len(message) {
		if _, err := ReadAnswer(bytes.NewReader(message[:size])); err == nil || errors.Is(err, io.EOF) != (size == 0) {
			t.Errorf("%d bytes end with %v", size, err)
		}
	}
}
