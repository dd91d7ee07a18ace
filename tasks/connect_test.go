package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/base/disk"
	"farm/internal/base/disk/datafolder"
	"farm/tasks/internal/fake"
)

func TestConnectFindsTheFarmOfTheCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("FARM_CONFIG_DIR", t.TempDir())
	t.Setenv("FARM_ADDR", "")
	if _, err := Connect(t.Context()); !errors.Is(err, ErrUnavailable) {
		t.Errorf("without a farm: %v", err)
	}
	local, named := fake.New(fake.Default), fake.New(fake.Default)
	if err := errors.Join(local.Listen(fake.AnyPort), named.Listen(fake.AnyPort), os.Mkdir(".farm", 0o700), os.Mkdir("below", 0o700)); err != nil {
		t.Fatal(err)
	}
	defer local.Stop()
	defer named.Stop()
	lock, err := datafolder.Lock(".farm/lock", disk.ExclusiveLock)
	if err := errors.Join(err, os.WriteFile(".farm/cluster.json", fmt.Appendf(nil, `{"addrs":[%q]}`, local.Addr), 0o600)); err != nil {
		t.Fatal(err)
	}
	defer datafolder.Unlock(lock)
	t.Chdir("below")
	for variable, want := range map[string]string{"": local.Addr, named.Addr + ", ": named.Addr} {
		t.Setenv("FARM_ADDR", variable)
		c, err := Connect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(c.Addrs(), want) {
			t.Errorf("with FARM_ADDR=%s, the client has the nodes %v, want %s", variable, c.Addrs(), want)
		}
		c.Close()
	}
}

func TestConnectExplainsALocalFarmThatItCannotUse(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("FARM_CONFIG_DIR", t.TempDir())
	t.Setenv("FARM_ADDR", "")
	expect := func(ctx context.Context, want error, text string) {
		t.Helper()
		_, err := Options{Timeout: 20 * time.Millisecond}.Connect(ctx)
		if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %v with %q", err, want, text)
		}
	}
	if err := os.Mkdir(".farm", 0o700); err != nil {
		t.Fatal(err)
	}
	expect(t.Context(), ErrUnavailable, "farm dev --dir .farm")

	lock, err := datafolder.Lock(".farm/lock", disk.ExclusiveLock)
	if err != nil {
		t.Fatal(err)
	}
	defer datafolder.Unlock(lock)
	expect(t.Context(), ErrUnavailable, "still starting")
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	expect(expired, ErrTimeout, "in .farm")

	// An invalid address lets Dial fail at once.
	if err := os.WriteFile(".farm/cluster.json", []byte(`{"addrs":[""],"host":"elsewhere"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t.Context(), ErrInvalid, "on the machine elsewhere")
}
