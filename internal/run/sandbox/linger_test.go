//go:build linux && (amd64 || arm64)

package sandbox

import (
	"os/exec"
	"testing"
	"time"
)

func TestRemainingProcesses(t *testing.T) {
	m := newMachine(t)
	c := m.commands(t, true)
	for _, k := range []struct {
		script   string
		linger   Linger
		cutShort bool
	}{
		{"true", Linger{Idle: time.Hour, Most: time.Hour}, false},
		{"sleep 0.2 &", Linger{Idle: time.Hour, Most: time.Hour}, false},
		{"sleep 3600 &", Linger{Idle: 100 * time.Millisecond, Most: time.Hour}, true},
		{"while :; do :; done &", Linger{Idle: 100 * time.Millisecond, Most: 300 * time.Millisecond}, true},
	} {
		cmd := m.script(newOutput(t), k.script)
		cmd.Linger = k.linger
		if exit := must(must(c.Start(cmd)).Wait()); exit.Code != 0 || exit.CutShort != k.cutShort || exit.Unfinished != k.cutShort {
			t.Errorf("%s: %v, cut short: %t", k.script, exit, exit.CutShort)
		}
	}
}

func TestIdleDaemonIsNoUnfinishedWork(t *testing.T) {
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip("the system has no setsid")
	}
	m := newMachine(t)
	cmd := m.script(newOutput(t), "setsid sh -c 'sleep 3600 &'")
	cmd.Linger = Linger{Idle: 100 * time.Millisecond, Most: time.Hour}
	if exit := must(must(m.commands(t, true).Start(cmd)).Wait()); !exit.CutShort || exit.Unfinished {
		t.Errorf("cut short: %t, unfinished: %t", exit.CutShort, exit.Unfinished)
	}
}

func TestWorkExtendsTheTimeOfRemainingProcesses(t *testing.T) {
	m := remainder{Linger: Linger{Idle: time.Second, Most: time.Hour}, since: time.Now(), cpu: time.Minute}
	if m.extend(time.Minute+time.Second/2) == nil {
		t.Error("working processes get no further time")
	}
	if m.extend(m.cpu+10*time.Millisecond) != nil {
		t.Error("polling processes get further time")
	}
	m.since = m.since.Add(-m.Most)
	if m.extend(m.cpu+time.Second) != nil {
		t.Error("working processes get time beyond the limit")
	}
}
