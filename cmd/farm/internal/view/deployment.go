package view

import (
	"strconv"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// DeploymentJSON is a deployment.
type DeploymentJSON struct {
	Pattern string `json:"pattern" about:"namespaces that run its program"`
	DeployedVersionJSON
	Signatures map[string]string     `json:"signatures,omitempty" about:"parameters and results of each method; not in deployment list"`
	Reads      []string              `json:"reads,omitempty" about:"methods that permit reads; not in deployment list"`
	Earlier    []DeployedVersionJSON `json:"earlier,omitempty" about:"kept versions before it, the newest first; only in deployment show"`
	Unchanged  bool                  `json:"unchanged,omitempty" about:"whether the deployment had this program and these settings already"`
	Warnings   []string              `json:"warnings,omitempty" about:"warnings of the check"`
	Overridden []string              `json:"overridden,omitempty" about:"refusals that --accept or --force has overridden"`
}

// DeployedVersionJSON is one version of a deployment.
type DeployedVersionJSON struct {
	Version      uint64            `json:"version" about:"number of the version, from 1"`
	Created      string            `json:"created" about:"time at which it took effect"`
	By           string            `json:"by,omitempty" about:"token that has deployed it, and whose rights its messages have"`
	Source       string            `json:"source" about:"import path of the package"`
	Commit       string            `json:"commit,omitempty" about:"Git commit of the source, with -dirty if the repository had further changes"`
	Type         string            `json:"type,omitempty" about:"the only struct that the pattern serves"`
	Together     []string          `json:"together,omitempty" about:"other patterns that switch and roll back with it"`
	Restores     uint64            `json:"restores,omitempty" about:"version that this rollback repeats"`
	Methods      []string          `json:"methods" about:"methods that callers can name"`
	Archs        []string          `json:"archs" about:"architectures of the program"`
	ProgramBytes int64             `json:"program_bytes" about:"size of its executables"`
	SharedBytes  int64             `json:"shared_bytes,omitempty" about:"size of its shared files"`
	Uses         []string          `json:"uses,omitempty" about:"grants that each call has, as in --use"`
	Args         map[string]string `json:"args,omitempty" about:"arguments of each call"`
	Labels       map[string]string `json:"labels,omitempty" about:"labels that the worker must have"`
	Slots        int               `json:"slots,omitempty" about:"calls that each worker may run beside its ordinary slots"`
	CPUs         int               `json:"cpus,omitempty" about:"number of CPUs that each call needs"`
	Memory       int64             `json:"memory,omitempty" about:"bytes of memory that each call needs"`
	Resources    map[string]int    `json:"resources,omitempty" about:"counted resources that each call needs, by name"`
}

// Deployment returns the JSON form of a deployment.
func Deployment(info *tasks.DeploymentInfo) DeploymentJSON {
	d := DeploymentJSON{Pattern: info.Pattern, DeployedVersionJSON: deployedVersion(info), Unchanged: info.Unchanged, Warnings: info.Warnings, Overridden: info.Overridden}
	d.Reads = Reads(info)
	d.Signatures = map[string]string{}
	for method, s := range info.Signatures {
		d.Signatures[method] = s.Text
	}
	for _, earlier := range info.Earlier {
		d.Earlier = append(d.Earlier, deployedVersion(earlier))
	}
	return d
}

func deployedVersion(info *tasks.DeploymentInfo) DeployedVersionJSON {
	return DeployedVersionJSON{
		Version: info.Version, Created: Time(info.Created), By: info.By, Source: info.Source, Restores: info.Restores, Methods: info.Methods,
		Commit: info.Commit, Type: info.Type, Together: info.Together, Slots: info.Slots,
		Archs: info.Archs, ProgramBytes: info.ProgramBytes, SharedBytes: info.SharedBytes,
		Uses: info.Grants, Args: info.Args, Labels: info.Labels, CPUs: info.CPUs, Memory: info.Memory, Resources: info.Resources,
	}
}

// DeploymentSettings calls line with the name and the text of each setting of a version. For an
// absent setting, it passes the text "" or omits the call.
func DeploymentSettings(info *tasks.DeploymentInfo, line func(name, text string)) {
	line("program", SizeText(info.ProgramBytes)+" for "+strings.Join(info.Archs, " and "))
	line("shared", SizeText(info.SharedBytes))
	line("uses", strings.Join(info.Grants, ", "))
	if info.Slots > 0 {
		line("slots", strconv.Itoa(info.Slots))
	}
	for _, arg := range kinds.FormatLabels(info.Args) {
		line("arg", arg)
	}
	for _, l := range taskopts.Of(info).Lines() {
		line(l.Name, l.Text)
	}
}

// VersionText returns the number of a version, and for a rollback also the version that it repeats.
func VersionText(info *tasks.DeploymentInfo) string {
	text := strconv.FormatUint(info.Version, 10)
	if info.Restores != 0 {
		text += " (rollback to " + strconv.FormatUint(info.Restores, 10) + ")"
	}
	return text
}
