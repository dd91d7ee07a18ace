package batch

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"farm/internal/base/disk"
)

// The site is the cluster with its configuration. It can give each Slurm job folders of its own,
// and name them in variables such as TMPDIR. This file tells these variables from the user's.

// ScratchVariable names a folder that the site makes for a job, and removes with it.
const ScratchVariable = "SLURM_TMPDIR"

// knownVariable has a digest of each path in the environment of the user.
const knownVariable = wrapPrefix + "KNOWN"

// Known returns a variable, as NAME=VALUE, with a digest of each variable of the user that holds an
// absolute path. The client passes it to the worker, where Read takes all other paths for the
// site's.
func Known(environ []string) string {
	var digests []string
	for _, v := range environ {
		if _, value, _ := strings.Cut(v, "="); path.IsAbs(value) {
			digests = append(digests, digest(v))
		}
	}
	return knownVariable + "=" + strings.Join(digests, ",")
}

func digest(entry string) string {
	sum := sha256.Sum256([]byte(entry))
	return hex.EncodeToString(sum[:8])
}

// SitePath is a variable that the site has set to an absolute path for the job.
type SitePath struct {
	Name, Value string
	// OfJob means that the path contains the ID of the Slurm job. Otherwise nothing shows whether
	// jobs share the path.
	OfJob bool
}

// SitePaths returns the paths that the site has set, in the order of their names.
func (a *Allocation) SitePaths() []SitePath { return a.site }

// ID returns the number of the job.
func (a *Allocation) ID() string { return a.env["SLURM_JOB_ID"] }

// findSitePaths returns the paths in an environment that come from neither the user nor the shell.
// wrapped has the variables that the client has passed through Wrap, and known is the value from
// Known.
func findSitePaths(env, wrapped variables, known string) (paths []SitePath) {
	jobID := regexp.MustCompile(`\D` + regexp.QuoteMeta(env["SLURM_JOB_ID"]) + `(\D|$)`)
	for _, name := range slices.Sorted(maps.Keys(env)) {
		value := env[name]
		isOfUser := wrapped.has(name) || strings.Contains(known, digest(name+"="+value))
		isOfShell := name == "PWD" || name == "OLDPWD" || name == "_"
		isOfSite := name == ScratchVariable || (!isOfUser && !isOfShell)
		if isOfSite && path.IsAbs(value) {
			paths = append(paths, SitePath{Name: name, Value: value, OfJob: env.has("SLURM_JOB_ID") && jobID.MatchString(value)})
		}
	}
	return paths
}

// JobMounts returns the places in the text of /proc/self/mountinfo at which the site has mounted a
// folder of the job. Slurm's job_container/tmpfs does that for /tmp.
func (a *Allocation) JobMounts(mounts string) (places []string) {
	for m := range disk.ParseMounts(mounts) {
		if strings.Contains(m.Root+"/", "/"+a.ID()+"/") && a.ID() != "" {
			places = append(places, m.Point)
		}
	}
	return places
}
