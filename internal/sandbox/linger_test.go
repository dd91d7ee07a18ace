//go:build linux && (amd64 || arm64)

package sandbox

import (
	"testing"
	"time"
)

func TestRemainingProcesses(t *testing.T) {
	m := newMachine(t)
	c := m.commands(t, true)
	patient, brief := Linger{Idle: time.Hour, Most: time.Hour}, Linger{Idle: 100 * time.Millisecond, Most: 300 * time.Millisecond}
	// The first process ends only when its job is in the sleep.
	const awaitSleep = `until grep -qs '^[0-9]* (sleep) . '"$!"' ' /proc/[0-9]*/stat; do :; done`
	for _, k := range []struct {
		script               string
		linger               Linger
		cutShort, unfinished bool
	}{
		{script: "true", linger: patient},
		{script: "sleep 0.2 &", linger: patient},
		{script: "sleep 3600 &", linger: Linger{Idle: 100 * time.Millisecond, Most: time.Hour}, cutShort: true},
		{script: "(sleep 3600; echo late) & " + awaitSleep, linger: brief, cutShort: true, unfinished: true},
	} {
		cmd := m.script(newOutput(t), k.script)
		cmd.Linger = k.linger
		if exit := must(must(c.Start(cmd)).Wait()); exit.Code != 0 || exit.CutShort != k.cutShort || exit.Unfinished != k.unfinished {
			t.Errorf("%s: %v, cut short: %t, unfinished: %t", k.script, exit, exit.CutShort, exit.Unfinished)
		}
	}
	busy := m.script(newOutput(t), "while :; do :; done &")
	busy.Linger = brief
	if exit := must(must(c.Start(busy)).Wait()); !exit.CutShort {
		t.Errorf("an endless job ends with %v", exit)
	}
}

func TestWorkExtendsTheTimeOfRemainingProcesses(t *testing.T) {
	m := remainder{Linger: Linger{Idle: time.Second, Most: time.Hour}, since: time.Now(), cpu: time.Minute}
	if m.extend(time.Minute+time.Second/2, group{}) == nil {
		t.Error("working processes get no further time")
	}
	if m.extend(m.cpu+10*time.Millisecond, group{}) != nil {
		t.Error("polling processes get further time")
	}
	if m.extend(m.cpu, group{written: 1}) == nil {
		t.Error("a slow writer gets no further time")
	}
	if m.extend(m.cpu, group{written: 1}) != nil {
		t.Error("a writer that has fallen silent gets further time")
	}
	m.since = m.since.Add(-m.Most)
	if m.extend(m.cpu+time.Second, group{}) != nil || !m.worked {
		t.Error("working processes get time beyond the limit")
	}
}
