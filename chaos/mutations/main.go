// Command mutations builds farm with deliberate faults and checks that the fault tests find
// them.
//
//	go run ./chaos/mutations             list the mutations
//	go run ./chaos/mutations NAME        build farm with one, and run the scenario that must fail
//	go run ./chaos/mutations NAME,NAME   do the same for several mutations
//	go run ./chaos/mutations all         do the same for all mutations
//
// It does not change the checkout. The exit code is 0 if the report named the expected promise.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"farm/internal/dev/mutate"
)

// tries is the maximum number of seeds for a mutation. Some faults cause a violation only
// sometimes.
const tries = 4

// maxAtOnce is the number of mutations that are under way together. Their farms wait much of the time.
const maxAtOnce = 3

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		for _, m := range mutations {
			if m.test != "" {
				fmt.Printf("%-14s %-70s %s must fail\n", m.name, m.what, m.test)
				continue
			}
			fmt.Printf("%-14s %-70s %s must report %q\n", m.name, m.what, m.scenario, m.promise)
		}
		return nil
	}
	names := strings.Split(args[0], ",")
	for _, name := range names {
		exists := slices.ContainsFunc(mutations, func(m mutation) bool { return m.name == name })
		if !exists && args[0] != "all" {
			return fmt.Errorf("there is no mutation %q", name)
		}
	}
	chosen := func(m mutation) bool { return args[0] == "all" || slices.Contains(names, m.name) }
	dir, err := os.MkdirTemp("", "farm-mutations-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	flags, err := mutate.Flags(".", dir, faults())
	if err != nil {
		return err
	}
	errs := make([]error, len(mutations))
	places := make(chan struct{}, maxAtOnce)
	var running sync.WaitGroup
	for i, m := range mutations {
		if !chosen(m) {
			continue
		}
		places <- struct{}{}
		running.Go(func() {
			errs[i] = m.try(flags[i], args[1:])
			<-places
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// try builds farm with the mutation and runs its scenario until the scenario fails.
func (m mutation) try(buildFlags, args []string) error {
	dir, err := os.MkdirTemp("", "farm-mutation-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if m.test != "" && !m.onNodes {
		return m.runTest(buildFlags)
	}
	farm := filepath.Join(dir, "farm")
	if err := m.runGo("build", buildFlags, "-o", farm, "./cmd/farm"); err != nil {
		return err
	}
	if m.onNodes {
		return m.runTest(nil, "-farm", farm)
	}
	if m.minutes > 0 {
		args = append([]string{"--minutes", strconv.Itoa(m.minutes)}, args...)
	}
	promise := regexp.MustCompile(m.promise)
	for seed := 1; seed <= tries; seed++ {
		cmd := exec.Command(farm, append([]string{"chaos", "--scenario", m.scenario, "--seed", strconv.Itoa(seed), "--dir", dir}, args...)...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err == nil {
			fmt.Printf("%s: seed %d did not cause a violation\n", m.name, seed)
			continue
		}
		for line := range strings.Lines(string(out)) {
			if strings.HasPrefix(line, "BROKEN") && promise.MatchString(line) {
				fmt.Printf("%s: found with seed %d: %s", m.name, seed, line)
				return nil
			}
		}
		fmt.Printf("%s: seed %d failed for another reason:\n%s", m.name, seed, out)
	}
	return fmt.Errorf("%s: scenario %s did not find the mutation in %d runs", m.name, m.scenario, tries)
}

// runTest returns nil if the test of the mutation fails.
func (m mutation) runTest(buildFlags []string, testFlags ...string) error {
	err := m.runGo("test", buildFlags, append([]string{"-count=1", "-failfast", "-vet=off", "-run", m.test, m.pkg}, testFlags...)...)
	if err == nil {
		return fmt.Errorf("%s: %s did not find the mutation", m.name, m.test)
	}
	if !strings.Contains(err.Error(), "--- FAIL") {
		return err
	}
	fmt.Printf("%s: %s found the mutation\n", m.name, m.test)
	return nil
}

// runGo runs the go command in the current folder.
func (m mutation) runGo(verb string, flags []string, args ...string) error {
	cmd := exec.Command("go", slices.Concat([]string{verb}, flags, args)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: go %s: %w\n%s", m.name, verb, err, out)
	}
	return nil
}

// faults returns the edits of each mutation.
func faults() [][]mutate.Edit {
	all := make([][]mutate.Edit, len(mutations))
	for i, m := range mutations {
		for _, e := range m.edits {
			all[i] = append(all[i], mutate.Edit(e))
		}
	}
	return all
}
