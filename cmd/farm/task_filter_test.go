package main

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/api"
)

func TestSearchFlags(t *testing.T) {
	f := newFakeFarm(t)
	for flag, want := range map[string]*api.SearchTasks{
		"--worker=w": {Worker: "w"}, "--cause=panic": {Cause: "panic"}, "--error=no user": {Text: "no user"}, "--waiting=other tasks": {Waiting: "other tasks"},
		"--since=1970-01-01T00:00:02Z": {Since: 2e9}, "--until=1970-01-01T00:00:02.5Z": {Until: 2.5e9},
	} {
		farmCommand(t.Context(), t, f, "", "task", "remove", flag)
		want.List = &api.ListTasks{State: "failed", Limit: 1000, Brief: true}
		if got := f.calls[len(f.calls)-1]; !proto.Equal(got.GetSearchTasks(), want) {
			t.Errorf("%s sends %v", flag, got)
		}
	}
}

func TestParsePastTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.FixedZone("", 3600))
	for text, age := range map[string]time.Duration{"90m": 90 * time.Minute, "2026-03-01": 12 * time.Hour, "2026-03-01 11:00:00": time.Hour, "2026-03-01T11:00:00Z": 0} {
		if got, err := parsePastTime(text, now); err != nil || now.Sub(got) != age {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "-1h", "yesterday", "0001-01-01T00:00:00Z"} {
		if _, err := parsePastTime(text, now); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
