package compat

import (
	"fmt"
	"strings"
)

// runScript runs a declaration, a named set and a loop, and returns their messages.
func runScript(m *mixed, name string) (said string, err error) {
	for _, args := range [][]string{
		{"exec", "--id", name + "-declare", name + "-die{0..1}", "var samples []int; var rate int"},
		{"set", "--id", name + "-rate", name + "-die{0..1}", "rate", "1"},
		{"exec", "--id", name + "-draw", "--rounds", "2", name + "-die{0..1}", "samples = append(samples, rate)"},
	} {
		out, err := m.command(current, args...)
		said += out
		if err != nil {
			return said, err
		}
	}
	return said, nil
}

func beginScript(m *mixed, name string) {
	_, err := runScript(m, name)
	m.must(err)
}

// finishScript starts the script again after named work on its results, and after the samples were emptied.
func finishScript(m *mixed, name string) string {
	m.mustRun("exec", "--id", name+"-later", name+"-die{0..1}", "samples = samples[1:]; rate++")
	said, err := runScript(m, name)
	m.must(err)
	m.mustFail("repeats no round of loop "+name+"-draw", "set", "--id", name+"-rate", name+"-die{0..1}", "rate", "5")
	m.mustRun("exec", "--id", name+"-empty", name+"-die{0..1}", "samples = nil")
	_, err = runScript(m, name)
	if strings.Contains(said, "can be wrong") {
		return "an alarm: " + said
	}
	return fmt.Sprintf("%d skips, warns: %v, names the rate: %v, refuses: %v",
		strings.Count(said, "skipped"), strings.Contains(said, "warning"), strings.Contains(said, "rate in "+name+"-die0 by task"), err != nil)
}
