package main

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

func TestSearchFlags(t *testing.T) {
	tier.Nightly(t)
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
