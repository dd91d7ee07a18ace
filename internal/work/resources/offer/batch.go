package offer

import (
	"io/fs"
	"path"
	"strings"
)

// limitByBatchSystems reduces the CPUs to those that PBS, LSF or Grid Engine has allocated to the
// batch job in which this process runs. These systems state memory only through control groups and
// ulimit. A batch job can span machines, so the share of this machine counts if the system lists
// it.
func (m *Machine) limitByBatchSystems(root fs.FS, getenv func(string) string) {
	limit := func(variable string) { m.limitCPUs(parsePositive(getenv(variable)), variable) }
	host := readFile(root, "proc/sys/kernel/hostname")

	if getenv("PBS_JOBID") != "" { // scripts use the name NCPUS for their own purposes
		limit("NCPUS")       // PBS Professional and OpenPBS
		limit("PBS_NUM_PPN") // Torque
	}

	// LSF
	limit("LSB_DJOB_NUMPROC")
	m.limitCPUs(slotsOn(host, strings.Fields(getenv("LSB_MCPU_HOSTS"))), "LSB_MCPU_HOSTS")

	// Grid Engine
	limit("NSLOTS")
	if file := getenv("PE_HOSTFILE"); path.IsAbs(file) {
		m.limitCPUs(slotsOn(host, hostFilePairs(readFile(root, path.Join(".", file)))), "PE_HOSTFILE")
	}
}

// hostFilePairs returns the host and the slots of each line in a host file of Grid Engine.
func hostFilePairs(text string) (pairs []string) {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) >= 2 {
			pairs = append(pairs, fields[:2]...)
		}
	}
	return pairs
}

// slotsOn returns the slots of a host in a list such as "a 4 b 2". A host can occur several times.
func slotsOn(host string, pairs []string) (slots int64) {
	for i := 0; i+1 < len(pairs); i += 2 {
		if strings.EqualFold(withoutDomain(pairs[i]), withoutDomain(host)) {
			slots += parsePositive(pairs[i+1])
		}
	}
	return slots
}

func withoutDomain(host string) string {
	name, _, _ := strings.Cut(strings.TrimSpace(host), ".")
	return name
}
