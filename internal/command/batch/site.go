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

// ScratchVariable names a folder that the site makes for a job, and removes with it.
const ScratchVariable = "SLURM_TMPDIR"

// knownVariable has a digest of each path in the environment of the user.
const knownVariable = wrapper + "KNOWN"

// Known returns the variable with which Read tells the paths in the user's environment from the
// paths that the site sets.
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
	// OfJob means that the path has the ID of the job. Otherwise nothing shows whether jobs share
	// the path.
	OfJob bool
}

// SitePaths returns the paths that the site has set, in the order of their names.
func (a *Allocation) SitePaths() []SitePath { return a.site }

// ID returns the number of the job.
func (a *Allocation) ID() string { return a.env["SLURM_JOB_ID"] }

// findSitePaths returns the paths in an environment that come from neither the user nor the shell.
// The variables of salloc are wrapped.
func findSitePaths(env, wrapped variables, known string) (paths []SitePath) {
	id := regexp.MustCompile(`\D` + regexp.QuoteMeta(env["SLURM_JOB_ID"]) + `(\D|$)`)
	for _, name := range slices.Sorted(maps.Keys(env)) {
		value := env[name]
		isOfUser := wrapped.has(name) || strings.Contains(known, digest(name+"="+value))
		isOfShell := name == "PWD" || name == "OLDPWD" || name == "_"
		isOfSite := name == ScratchVariable || (!isOfUser && !isOfShell)
		if isOfSite && path.IsAbs(value) {
			paths = append(paths, SitePath{Name: name, Value: value, OfJob: env.has("SLURM_JOB_ID") && id.MatchString(value)})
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
