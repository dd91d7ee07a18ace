package tasks

import (
	"context"
	"encoding/json"
	"testing"
)

func TestResultTypeDoesNotDependOnGoVersion(t *testing.T) {
	m := NewMux()
	Declare[int, []json.RawMessage]("raw", Task{}).Handle(m, func(context.Context, int) ([]json.RawMessage, error) { return nil, nil })
	if got := m.handlers["raw"].resultType; got != "[]json.RawMessage" {
		t.Errorf("the type of the result is %s", got)
	}
}
