package slurm

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// Users and sites set defaults for sbatch in variables such as SBATCH_PARTITION. farm uses salloc,
// which reads only SALLOC_PARTITION, so this file passes those defaults on.

// batchDefaults are the suffixes of the variables from which sbatch and salloc take the same
// default, each after its own prefix.
var batchDefaults = []string{"ACCOUNT", "PARTITION", "QOS", "RESERVATION", "WCKEY", "CONSTRAINT", "TIMELIMIT", "EXCLUSIVE", "HINT",
	"MEM_PER_NODE", "MEM_PER_CPU", "MEM_PER_GPU", "GRES", "GPUS", "GPUS_PER_NODE", "GPUS_PER_TASK", "CPUS_PER_GPU"}

// clusterVariables send the commands of Slurm to another cluster, in which srun could not start a
// worker.
var clusterVariables = []string{"SLURM_CLUSTERS", "SALLOC_CLUSTERS", "SBATCH_CLUSTERS"}

// defaultOf returns the value of the variable SALLOC_suffix if that is set, and otherwise that of
// SBATCH_suffix.
func defaultOf(suffix string) string {
	if value, ok := os.LookupEnv("SALLOC_" + suffix); ok {
		return value
	}
	return os.Getenv("SBATCH_" + suffix)
}

// withBatchDefaults returns an environment in which salloc has the user's defaults for sbatch,
// unless it has its own. It chooses no cluster, because the other commands would look for the job
// on this one.
func withBatchDefaults(env []string) []string {
	env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, "SALLOC_CLUSTERS=") })
	for _, suffix := range batchDefaults {
		if value := defaultOf(suffix); value != "" {
			env = append(env, "SALLOC_"+suffix+"="+value)
		}
	}
	return env
}

// IgnoredCluster returns a sentence if a variable chooses a cluster, and otherwise "". Such a
// variable is no error, because many sites set it to the cluster of the login machine.
func IgnoredCluster() string {
	for _, name := range clusterVariables {
		if value := os.Getenv(name); value != "" {
			return fmt.Sprintf("%s=%.80s has no effect: farm gets its allocations from the cluster of this machine; "+
				"for another cluster, start farm on a login machine of that cluster", name, value)
		}
	}
	return ""
}
