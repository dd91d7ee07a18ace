package record

import (
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// Deployment is one version of a deployment, which gives the namespaces of a pattern one program.
// Callers must not change it.
//
// The "present" version is the one that runs the calls, and the farm keeps some earlier versions
// for a rollback. From the level Services on, one command can deploy several patterns, which then
// form a "service".
//
// No name matches two patterns. So a namespace never passes from one deployment to another, and the
// version with which a client compares a new one is the only code that has run there.
type Deployment struct {
	Pattern  string
	Version  uint64 // from 1
	Created  int64  // unix nanoseconds of log time
	By       string // token that has deployed it, or empty
	Source   string // name of the program's package, for people
	Restores uint64 // version that a rollback repeats, or 0

	Needs    []string      // as in TaskOptions
	Requires *Requirements // resources that each call gets at least, or nil
	Attached *Attachments  // the program and its shared files
	Body     []byte        // the leader appends it to the Body of each call
	Methods  []string      // sorted
	// Description is for clients, which compare the fields of two versions. Only State.Versions
	// returns it.
	Description []byte

	// The following fields need the level Services.
	Type string // the receiver type of all Methods, or empty
	// Together has the sorted patterns that have got this version in one command, including its own
	// pattern. It is empty if the command had only one pattern.
	Together []string
	Commit   string // for people
	Slots    uint32 // calls that each worker may run beside its ordinary slots

	// Head and Pool are set only in a present version. Head is the pattern up to its first star,
	// and Pool is the result of NewPool.
	Head string
	Pool placement.Pool
}

// Limits of deployments.
const (
	MaxDeployments       = 256
	KeptVersions         = 10 // of one deployment, with the present one
	MaxDeployedMethods   = 1000
	maxDescriptionBytes  = 512 << 10
	maxDeployedBodyBytes = 64 << 10
	maxSourceBytes       = 512
	maxCommitBytes       = 128
)

// Deploy makes a new version the present one. Step sets its Version, Created, By and Together. It
// needs the level Deployments.
type Deploy struct {
	Deployment Deployment
	Base       uint64   // present version according to the client, or 0
	Changed    []string // methods that cannot take all arguments of the version Base
	// Force accepts waiting calls, loops and schedules that the new version cannot run. With Force,
	// the command can also leave out patterns of a service.
	Force bool

	// The following fields need the level Services.
	Widens string   // pattern of the deployment whose versions the new pattern takes over, or empty
	Others []Deploy // further patterns, whose own Force and Others have no meaning
}

// RemoveDeployment removes all versions of a deployment, and keeps its namespaces. It needs the
// level Deployments.
type RemoveDeployment struct {
	Pattern string
	Force   bool // cancel the waiting calls, and ignore the loops and schedules
}

// AppendTo implements Command.
func (c *Deploy) AppendTo(b []byte) []byte {
	if c.NeedsServices() {
		return c.appendService(b)
	}
	b = c.Deployment.append(append(b, cmdDeploy))
	b = wire.AppendUint(b, c.Base)
	return wire.AppendBool(AppendStrings(b, c.Changed), c.Force)
}

// AppendTo implements Command.
func (c *RemoveDeployment) AppendTo(b []byte) []byte {
	b = append(b, cmdRemoveDeployment)
	b = wire.AppendString(b, c.Pattern)
	return wire.AppendBool(b, c.Force)
}

// readDeploymentCommand continues readJobCommand with the commands that concern a deployment.
func readDeploymentCommand(cmdType byte, r *wire.Reader) Command {
	switch cmdType {
	case cmdDeploy:
		return &Deploy{Deployment: ReadDeployment(r), Base: r.Uint(), Changed: ReadStrings(r), Force: r.Bool()}
	case cmdDeployService:
		return readService(r)
	case cmdRemoveDeployment:
		return &RemoveDeployment{Pattern: r.String(), Force: r.Bool()}
	}
	return readSecurityCommand(cmdType, r)
}

// append encodes a version without the fields of the level Services.
func (d *Deployment) append(b []byte) []byte {
	b = wire.AppendString(b, d.Pattern)
	b = wire.AppendUint(b, d.Version)
	b = wire.AppendInt(b, d.Created)
	b = wire.AppendUint(b, d.Restores)
	return d.AppendContent(b)
}

// AppendContent encodes the program and the settings that the level Deployments has.
func (d *Deployment) AppendContent(b []byte) []byte {
	b = wire.AppendString(b, d.By)
	b = wire.AppendString(b, d.Source)
	b = AppendStrings(b, d.Needs)
	b = wire.AppendBool(b, d.Requires != nil)
	if d.Requires != nil {
		b = d.Requires.append(b)
	}
	b = d.Attached.append(b)
	b = wire.AppendBytes(b, d.Body)
	b = AppendStrings(b, d.Methods)
	return wire.AppendBytes(b, d.Description)
}

// ReadDeployment decodes a version without the fields of the level Services.
func ReadDeployment(r *wire.Reader) Deployment {
	deployment := Deployment{Pattern: r.String(), Version: r.Uint(), Created: r.Int(), Restores: r.Uint(),
		By: r.String(), Source: r.String(), Needs: ReadStrings(r)}
	if r.Bool() {
		deployment.Requires = readRequirements(r)
	}
	deployment.Attached = ReadAttachments(r)
	deployment.Body = r.Bytes()
	deployment.Methods = ReadStrings(r)
	deployment.Description = r.Bytes()
	return deployment
}

// DeploymentPrefix begins the keys of the versions of all deployments.
const DeploymentPrefix = "dp/"

// Key returns the key of the version's record.
func (d *Deployment) Key() string {
	return string(binary.BigEndian.AppendUint64([]byte(DeploymentPrefix+d.Pattern+"/"), d.Version))
}

// Record encodes the version.
func (d *Deployment) Record() []byte {
	b := d.append([]byte{RecordVersion})
	if d.hasServiceFields() {
		b = d.appendServiceFields(b)
	}
	return b
}

// PartsAllowed checks that a new version has a pattern, a program and methods that fit together.
func (d *Deployment) PartsAllowed() Result {
	switch {
	case !isValidPattern(d.Pattern):
		return Refuse(Invalid, "invalid namespace pattern %.200q: use a name, in which '*' stands for any text", d.Pattern)
	case !d.Attached.hasProgram():
		return Refuse(Invalid, "a deployment needs a compiled program")
	// A deployment can have no input bundle, no files in the format of old releases, and no need
	// for the folder of a client.
	case d.Attached.Input != nil, d.Attached.hasPlain(), kinds.FolderIn(d.Needs) != "":
		return Refuse(Invalid, "a deployment has shared files and grants, but no other files")
	case d.Slots > 0 && d.Requires != nil:
		return Refuse(Invalid, "a call that books resources takes an ordinary slot: give the deployment either --slots, or --cpus, --memory and --resource")
	case len(d.Methods) == 0:
		return Refuse(Invalid, "the program has no method that a task can call")
	case !slices.IsSorted(d.Methods):
		return Refuse(Invalid, "the methods of the deployment are not sorted")
	case slices.ContainsFunc(d.Methods, d.Excludes):
		return Refuse(Invalid, "the deployment has methods of another type than %.200s", d.Type)
	}
	return Result{Code: OK}
}

// SizesAllowed checks a new version against the limits of deployments.
func (d *Deployment) SizesAllowed() Result {
	switch {
	case len(d.Methods) > MaxDeployedMethods:
		return Refuse(Limit, "the program has %d methods, the limit is %d", len(d.Methods), MaxDeployedMethods)
	case slices.ContainsFunc(d.Methods, func(m string) bool { return len(m) > MaxNeedsBytes }):
		return Refuse(Limit, "the name of a method has more than %d bytes, which is the limit", MaxNeedsBytes)
	case len(d.Description) > maxDescriptionBytes:
		return Refuse(Limit, "the description of the program's types has %d bytes, the limit is %d", len(d.Description), maxDescriptionBytes)
	case len(d.Body) > maxDeployedBodyBytes:
		return Refuse(Limit, "the arguments of the deployment have %d bytes, the limit is %d", len(d.Body), maxDeployedBodyBytes)
	case len(d.Source) > maxSourceBytes:
		return Refuse(Limit, "the name of the package has %d bytes, the limit is %d", len(d.Source), maxSourceBytes)
	case len(d.Commit) > maxCommitBytes:
		return Refuse(Limit, "the name of the commit has %d bytes, the limit is %d", len(d.Commit), maxCommitBytes)
	case d.Slots > kinds.MaxDeployedSlots:
		return Refuse(Limit, "the deployment has %d slots, the limit is %d", d.Slots, kinds.MaxDeployedSlots)
	}
	return Result{Code: OK}
}

// HasMethod reports whether a call can name a method.
func (d *Deployment) HasMethod(name string) bool {
	_, found := slices.BinarySearch(d.Methods, name)
	return found
}

// Excludes reports whether a method belongs to another type than the one that the deployment
// serves.
func (d *Deployment) Excludes(method string) bool {
	return d.Type != "" && kinds.ReceiverOf(method) != d.Type
}

// A service is a set of deployments that have got their present versions from one command. Each
// pattern stays a deployment, with its own methods, description and earlier versions. Services need
// the level Services.

// SwitchesWith reports whether two present versions belong to one service. If their fields Together
// are equal, they come from the same command, because a later command with the same patterns would
// have replaced both. other can be nil.
func (d *Deployment) SwitchesWith(other *Deployment) bool {
	return other != nil && len(d.Together) > 0 && slices.Equal(d.Together, other.Together)
}

// Parts returns one command for each pattern.
func (c *Deploy) Parts() []Deploy { return append([]Deploy{*c}, c.Others...) }

// CoversDeploy checks that a token applies to all patterns of a Deploy. It matches each pattern
// like a name, so only a star of the token matches a star of the deployment: "shop-*" covers
// "shop-a*", but not "*". A wider pattern includes the one that it replaces, so Widens needs no
// check. The token must also apply to the default queue, which the messages of a deployment use.
func (t *Token) CoversDeploy(c *Deploy) Result {
	for _, part := range c.Parts() {
		if r := t.CoversNamespace(part.Deployment.Pattern); r.Code != OK {
			return r
		}
	}
	return t.CoversQueue(DefaultQueue)
}

// NeedsServices reports whether the command has a field of the level Services.
func (c *Deploy) NeedsServices() bool {
	return c.Widens != "" || len(c.Others) > 0 || c.Deployment.hasServiceFields()
}

// appendService encodes a command that has fields of the level Services.
func (c *Deploy) appendService(b []byte) []byte {
	b = c.appendPart(append(b, cmdDeployService))
	b = wire.AppendUint(b, uint64(len(c.Others)))
	for i := range c.Others {
		b = c.Others[i].appendPart(b)
	}
	return wire.AppendBool(b, c.Force)
}

func readService(r *wire.Reader) *Deploy {
	c := readDeployPart(r)
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		c.Others = append(c.Others, readDeployPart(r))
	}
	c.Force = r.Bool()
	return &c
}

// appendPart encodes the fields that each pattern of a service has for itself.
func (c *Deploy) appendPart(b []byte) []byte {
	b = c.Deployment.appendServiceFields(c.Deployment.append(b))
	b = wire.AppendUint(b, c.Base)
	b = AppendStrings(b, c.Changed)
	return wire.AppendString(b, c.Widens)
}

func readDeployPart(r *wire.Reader) Deploy {
	deployment := ReadDeployment(r)
	deployment.ReadServiceFields(r)
	return Deploy{Deployment: deployment, Base: r.Uint(), Changed: ReadStrings(r), Widens: r.String()}
}

func (d *Deployment) hasServiceFields() bool {
	return d.Type != "" || len(d.Together) > 0 || d.Commit != "" || d.Slots != 0
}

func (d *Deployment) appendServiceFields(b []byte) []byte {
	b = wire.AppendString(b, d.Type)
	b = AppendStrings(b, d.Together)
	b = wire.AppendString(b, d.Commit)
	return wire.AppendUint(b, uint64(d.Slots))
}

// ReadServiceFields continues ReadDeployment with the fields of the level Services.
func (d *Deployment) ReadServiceFields(r *wire.Reader) {
	d.Type = r.String()
	d.Together = ReadStrings(r)
	d.Commit = r.String()
	d.Slots = uint32(r.Uint())
}
