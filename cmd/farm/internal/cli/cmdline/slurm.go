package cmdline

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/remote/slurm"
	"farm/cmd/farm/internal/view/usage"
)

// Slurm has the values of --slurm and --allocations.
type Slurm struct {
	Used        bool // whether --slurm was given
	options     slurm.Options
	allocations int // 0 if --allocations was not given
}

// Flags returns both flags, with the given usage for --slurm.
func (s *Slurm) Flags(usage string) []cli.Flag {
	return []cli.Flag{
		&cli.GenericFlag{Name: "slurm", Usage: usage, Value: Setter(func(text string) error {
			options, err := slurm.ParseOptions(text)
			s.Used = true
			s.options = append(s.options, options...)
			return err
		})},
		&cli.GenericFlag{Name: "allocations", Usage: fmt.Sprintf("with --slurm: have at most `N` allocations, pending or running (default: %d)", slurm.DefaultAllocations),
			Value: Setter(func(text string) (err error) {
				s.allocations, err = strconv.Atoi(text)
				if err != nil || s.allocations < 1 || s.allocations > slurm.MaxAllocations {
					return fmt.Errorf("is not valid: use a number from 1 to %d", slurm.MaxAllocations)
				}
				return nil
			})},
	}
}

// Check returns an error for flags of a command that do not go together. The hosts are the value of
// --ssh.
func (s *Slurm) Check(verb string, hosts []string) error {
	switch {
	case s.Used && len(hosts) > 0:
		return usage.Errorf(`%s: use either --ssh or --slurm; with one "farm worker" for each, a running farm gets both kinds of machines`, verb)
	case !s.Used && s.allocations > 0:
		return usage.Errorf("%s: --allocations needs --slurm", verb)
	}
	return nil
}

// FleetFlag returns the flag with which a command starts its workers, if it starts any.
func (s *Slurm) FleetFlag() string {
	if s.Used {
		return "--slurm"
	}
	return "--ssh"
}

// Labels returns the labels that the workers have by default.
func (s *Slurm) Labels() map[string]string {
	return map[string]string{remote.ViaLabel: remote.ViaSlurm, remote.OptionsLabel: s.options.Hash()}
}

// GPUWarning returns a sentence if inputs with some CPUs and GPUs would share or waste the GPUs of
// an allocation, and otherwise "".
func (s *Slurm) GPUWarning(cpus, gpus int) string { return s.options.GPUWarning(cpus, gpus) }

// Config returns the settings for workers with some labels.
func (s *Slurm) Config(labels map[string]string) *remote.SlurmConfig {
	return &remote.SlurmConfig{Options: s.options, Max: cmp.Or(s.allocations, slurm.DefaultAllocations), Labels: labels}
}
