// Command mutations builds farm with deliberate faults and checks that the fault tests find
// them.
//
//	go run ./chaos/mutations             list the mutations
//	go run ./chaos/mutations NAME        build farm with one, and run the scenario that must fail
//	go run ./chaos/mutations all         do the same for all mutations
//
// It does not change the checkout, because it passes the changed files to the go command as
// an overlay. The exit code is 0 if the report named the expected promise.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// tries is the maximum number of seeds for a mutation. Some faults cause a violation only
// sometimes.
const tries = 4

// maxAtOnce is the number of mutations that are under way together. One compiles while the farm of the other waits.
const maxAtOnce = 2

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
	var chosen []mutation
	for _, m := range mutations {
		if args[0] == m.name || args[0] == "all" {
			chosen = append(chosen, m)
		}
	}
	if len(chosen) == 0 {
		return fmt.Errorf("there is no mutation %q", args[0])
	}
	errs := make([]error, len(chosen))
	places := make(chan struct{}, maxAtOnce)
	var running sync.WaitGroup
	for i, m := range chosen {
		places <- struct{}{}
		running.Go(func() {
			errs[i] = m.try(args[1:])
			<-places
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// try builds farm with the mutation and runs its scenario until the scenario fails.
func (m mutation) try(args []string) error {
	dir, err := os.MkdirTemp("", "farm-mutation-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if m.test != "" {
		err := m.build(dir, "test", "-count=1", "-vet=off", "-run", m.test, m.pkg)
		if err == nil {
			return fmt.Errorf("%s: %s did not find the mutation", m.name, m.test)
		}
		if !strings.Contains(err.Error(), "--- FAIL") {
			return err
		}
		fmt.Printf("%s: %s found the mutation\n", m.name, m.test)
		return nil
	}
	farm := filepath.Join(dir, "farm")
	if err := m.build(dir, "build", "-ldflags=-s -w", "-o", farm, "./cmd/farm"); err != nil {
		return err
	}
	if m.minutes > 0 {
		args = append([]string{"--minutes", strconv.Itoa(m.minutes)}, args...)
	}
	for seed := 1; seed <= tries; seed++ {
		cmd := exec.Command(farm, append([]string{"chaos", "--scenario", m.scenario, "--seed", strconv.Itoa(seed), "--dir", dir}, args...)...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err == nil {
			fmt.Printf("%s: seed %d did not cause a violation\n", m.name, seed)
			continue
		}
		for line := range strings.Lines(string(out)) {
			if strings.HasPrefix(line, "BROKEN") && strings.Contains(line, m.promise) {
				fmt.Printf("%s: found with seed %d: %s", m.name, seed, line)
				return nil
			}
		}
		fmt.Printf("%s: seed %d failed for another reason:\n%s", m.name, seed, out)
	}
	return fmt.Errorf("%s: scenario %s did not find the mutation in %d runs", m.name, m.scenario, tries)
}

// build runs the go command on the checkout in the current folder, with the mutated files as
// an overlay.
func (m mutation) build(dir string, args ...string) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	files, err := m.apply(root)
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for name, content := range files {
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			return err
		}
		replace[filepath.Join(root, name)] = path
	}
	overlay := filepath.Join(dir, "overlay.json")
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err == nil {
		err = os.WriteFile(overlay, b, 0o600)
	}
	if err != nil {
		return err
	}
	cmd := exec.Command("go", append([]string{args[0], "-overlay", overlay}, args[1:]...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: go %s: %w\n%s", m.name, args[0], err, out)
	}
	return nil
}

// apply returns the contents of the mutated files by name.
func (m mutation) apply(root string) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range m.edits {
		if _, ok := files[e.file]; !ok {
			b, err := os.ReadFile(filepath.Join(root, e.file))
			if err != nil {
				return nil, err
			}
			files[e.file] = string(b)
		}
		if n := strings.Count(files[e.file], e.old); n != 1 {
			return nil, fmt.Errorf("%s: the text to change occurs %d times in %s:\n%s", m.name, n, e.file, e.old)
		}
		files[e.file] = strings.Replace(files[e.file], e.old, e.new, 1)
	}
	return files, nil
}
