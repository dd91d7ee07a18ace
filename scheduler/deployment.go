package scheduler

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// A deployment gives the namespaces of a pattern one program. This file has its versions and the commands that change them.
// deployment_switch.go adds versions, and deployment_calls.go has the rules for the calls.
//
// No name matches two patterns. So a namespace never passes from one deployment to another, and the version with which a
// client compares a new one is the only code that has run there.

// Limits of deployments.
const (
	maxDeployments       = 256
	keptVersions         = 10 // of one deployment, with the present one
	maxDeployedMethods   = 1000
	maxDescriptionBytes  = 512 << 10
	maxDeployedBodyBytes = 64 << 10
	maxSourceBytes       = 512
	maxCommitBytes       = 128
)

// Deployment is one version of a deployment. Callers must not change it.
type Deployment struct {
	Pattern  string
	Version  uint64 // from 1
	Created  int64  // unix nanoseconds of log time
	By       string // token that has deployed it, or empty
	Source   string // for people
	Restores uint64 // version that a rollback repeats, or 0

	Needs    []string // as in TaskOptions
	Requires *Requirements
	Attached *Attachments // the program and its shared files
	Body     []byte       // the leader appends it to the Body of each call
	Methods  []string     // sorted
	// Description is for clients, which compare the fields of two versions. Only State.Versions returns it.
	Description []byte

	// The following fields need the level services.
	Type     string   // the only receiver in Methods, or empty
	Together []string // the sorted patterns that have got this version in one command, with its own; empty for a single one
	Commit   string   // for people
	Slots    uint32   // calls that each worker may run beside its ordinary slots

	head string         // of a present version: the pattern up to its first star
	pool placement.Pool // of a present version, see newPool
}

// Deploy makes a new version the present one. Step sets its Version, Created, By and Together. It needs the level Deployments.
type Deploy struct {
	Deployment Deployment
	Base       uint64   // present version according to the client, or 0
	Changed    []string // methods that cannot take all arguments of that version
	Force      bool     // accept waiting calls, loops and schedules that the new version cannot run, and leave out patterns of a service

	// The following fields need the level services.
	Widens string   // pattern of the deployment whose versions the new pattern takes over, or empty
	Others []Deploy // further patterns, whose own Force and Others have no meaning
}

// RemoveDeployment removes all versions of a deployment, and keeps its namespaces. It needs the level Deployments.
type RemoveDeployment struct {
	Pattern string
	Force   bool // cancel the waiting calls, and ignore the loops and schedules
}

// AppendTo implements Command.
func (c *Deploy) AppendTo(b []byte) []byte {
	if c.needsServices() {
		return c.appendService(b)
	}
	b = c.Deployment.append(append(b, cmdDeploy))
	b = wire.AppendUint(b, c.Base)
	return wire.AppendBool(appendStrings(b, c.Changed), c.Force)
}

// AppendTo implements Command.
func (c *RemoveDeployment) AppendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(append(b, cmdRemoveDeployment), c.Pattern), c.Force)
}

// readDeploymentCommand continues readJobCommand with the commands that concern a deployment.
func readDeploymentCommand(t byte, r *wire.Reader) Command {
	switch t {
	case cmdDeploy:
		return &Deploy{Deployment: readDeployment(r), Base: r.Uint(), Changed: readStrings(r), Force: r.Bool()}
	case cmdDeployService:
		return readService(r)
	case cmdRemoveDeployment:
		return &RemoveDeployment{Pattern: r.String(), Force: r.Bool()}
	}
	return readSecurity(t, r)
}

func (d *Deployment) append(b []byte) []byte {
	b = wire.AppendString(b, d.Pattern)
	b = wire.AppendUint(b, d.Version)
	b = wire.AppendInt(b, d.Created)
	b = wire.AppendUint(b, d.Restores)
	return d.appendContent(b)
}

// appendContent encodes the program and the settings that the level Deployments has.
func (d *Deployment) appendContent(b []byte) []byte {
	b = wire.AppendString(b, d.By)
	b = wire.AppendString(b, d.Source)
	b = appendStrings(b, d.Needs)
	b = wire.AppendBool(b, d.Requires != nil)
	if d.Requires != nil {
		b = d.Requires.append(b)
	}
	b = d.Attached.append(b)
	b = wire.AppendBytes(b, d.Body)
	b = appendStrings(b, d.Methods)
	return wire.AppendBytes(b, d.Description)
}

func readDeployment(r *wire.Reader) Deployment {
	d := Deployment{Pattern: r.String(), Version: r.Uint(), Created: r.Int(), Restores: r.Uint(),
		By: r.String(), Source: r.String(), Needs: readStrings(r)}
	if r.Bool() {
		d.Requires = readRequirements(r)
	}
	d.Attached = readAttachments(r)
	d.Body = r.Bytes()
	d.Methods = readStrings(r)
	d.Description = r.Bytes()
	return d
}

// deploymentList has the present versions, sorted by pattern. Each kept version has the record dp/<pattern>/<version>.
type deploymentList struct {
	rec     Records
	present []*Deployment
}

const deploymentPrefix = "dp/"

func (d *Deployment) key() string {
	return string(binary.BigEndian.AppendUint64([]byte(deploymentPrefix+d.Pattern+"/"), d.Version))
}

func (d *Deployment) record() []byte {
	b := d.append([]byte{recordVersion})
	if d.hasServiceFields() {
		b = d.appendServiceFields(b)
	}
	return b
}

func decodeDeployment(b []byte) (*Deployment, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return nil, &VersionError{"deployment record", v, recordVersion}
	}
	d := readDeployment(r)
	if len(r.Rest()) > 0 {
		d.readServiceFields(r)
	}
	return &d, r.Done()
}

// load gets the versions of each deployment in ascending order.
func (l *deploymentList) load(b []byte) error {
	d, err := decodeDeployment(b)
	if err == nil {
		l.makePresent(*d)
	}
	return err
}

func (l *deploymentList) position(pattern string) (int, bool) {
	return slices.BinarySearchFunc(l.present, pattern, func(d *Deployment, p string) int { return strings.Compare(d.Pattern, p) })
}

// makePresent keeps a version in memory, without the record or log entry from which it comes.
func (l *deploymentList) makePresent(d Deployment) *Deployment {
	d.Body, d.Description = bytes.Clone(d.Body), nil
	d.head, _, _ = strings.Cut(d.Pattern, "*")
	d.pool = d.newPool()
	i, found := l.position(d.Pattern)
	if !found {
		l.present = slices.Insert(l.present, i, nil)
	}
	l.present[i] = &d
	return &d
}

// remove forgets the present version of a pattern.
func (l *deploymentList) remove(pattern string) {
	l.present = slices.DeleteFunc(l.present, func(d *Deployment) bool { return d.Pattern == pattern })
}

// versions returns the kept versions of the deployments whose keys begin with a prefix, the oldest first. It panics if a
// record is damaged, which Load would have noticed.
func (l *deploymentList) versions(prefix string) (list []*Deployment) {
	l.rec.Scan(deploymentPrefix+prefix, "", func(_ string, b []byte) bool {
		d, err := decodeDeployment(b)
		if err != nil {
			panic("scheduler: deployment: " + err.Error())
		}
		list = append(list, d)
		return true
	})
	return list
}

// Deployments returns the present versions of all deployments, sorted by pattern. The caller must not change the list.
func (s *State) Deployments() []*Deployment { return s.deployments.present }

// Versions returns the kept versions of a deployment, the oldest first.
func (s *State) Versions(pattern string) []*Deployment {
	if _, found := s.deployments.position(pattern); !found {
		return nil
	}
	return s.deployments.versions(pattern + "/")
}

// DeploymentOf returns the present version for a namespace, or nil.
func (s *State) DeploymentOf(namespace string) *Deployment { return s.deployments.of(namespace) }

func (l *deploymentList) of(namespace string) *Deployment {
	for _, d := range l.present {
		if strings.HasPrefix(namespace, d.head) && matches(d.Pattern, namespace) { // each call asks several times, and the head is quicker
			return d
		}
	}
	return nil
}

// deploymentAllowed checks the needs and the files of a new version.
func (s *State) deploymentAllowed(d *Deployment) Result {
	options := &TaskOptions{Work: string(kinds.Program), Needs: d.Needs, Requires: d.Requires}
	if r := firstRefusal(options.allowed(s.moment().horizon()), s.access.kindAllowed(options, s.Level)); r.Code != OK {
		return r
	}
	if r := s.queues.requirementsAllowed(options, s.Level); r.Code != OK {
		return r
	}
	return s.blobs.admitAttachments(d.Attached, options.workKind(), &newFiles{}, s.Level)
}

func (d *Deployment) partsAllowed() Result {
	switch {
	case !ValidName(strings.ReplaceAll(d.Pattern, "*", "x")):
		return refuse(Invalid, "invalid namespace pattern %.200q: use a name, in which '*' stands for any text", d.Pattern)
	case d.Attached.parts()&kinds.Executables == 0:
		return refuse(Invalid, "a deployment needs a compiled program")
	case d.Attached.Input != nil, d.Attached.HasPlain(), kinds.FolderIn(d.Needs) != "":
		return refuse(Invalid, "a deployment has shared files and grants, but no other files")
	case d.Slots > 0 && d.Requires != nil:
		return refuse(Invalid, "a call that books resources takes an ordinary slot: give the deployment either --slots, or --cpus, --memory and --resource")
	case len(d.Methods) == 0:
		return refuse(Invalid, "the program has no method that a task can call")
	case !slices.IsSorted(d.Methods):
		return refuse(Invalid, "the methods of the deployment are not sorted")
	case slices.ContainsFunc(d.Methods, d.excludes):
		return refuse(Invalid, "the deployment has methods of another type than %.200s", d.Type)
	}
	return Result{Code: OK}
}

func (d *Deployment) sizesAllowed() Result {
	switch {
	case len(d.Methods) > maxDeployedMethods:
		return refuse(Limit, "the program has %d methods, the limit is %d", len(d.Methods), maxDeployedMethods)
	case slices.ContainsFunc(d.Methods, func(m string) bool { return len(m) > MaxNeedsBytes }):
		return refuse(Limit, "the name of a method has more than %d bytes, which is the limit", MaxNeedsBytes)
	case len(d.Description) > maxDescriptionBytes:
		return refuse(Limit, "the description of the program's types has %d bytes, the limit is %d", len(d.Description), maxDescriptionBytes)
	case len(d.Body) > maxDeployedBodyBytes:
		return refuse(Limit, "the arguments of the deployment have %d bytes, the limit is %d", len(d.Body), maxDeployedBodyBytes)
	case len(d.Source) > maxSourceBytes:
		return refuse(Limit, "the name of the package has %d bytes, the limit is %d", len(d.Source), maxSourceBytes)
	case len(d.Commit) > maxCommitBytes:
		return refuse(Limit, "the name of the commit has %d bytes, the limit is %d", len(d.Commit), maxCommitBytes)
	case d.Slots > kinds.MaxDeployedSlots:
		return refuse(Limit, "the deployment has %d slots, the limit is %d", d.Slots, kinds.MaxDeployedSlots)
	}
	return Result{Code: OK}
}

// overlap reports whether some text matches both patterns. If both have a star, these stars can take all that the other
// pattern has in its middle, so only the two ends count.
func overlap(a, b string) bool {
	headA, _, openA := strings.Cut(a, "*")
	headB, _, openB := strings.Cut(b, "*")
	if !openA {
		return matches(b, a)
	}
	if !openB {
		return matches(a, b)
	}
	tailA, tailB := a[strings.LastIndex(a, "*")+1:], b[strings.LastIndex(b, "*")+1:]
	headsAgree := strings.HasPrefix(headA, headB) || strings.HasPrefix(headB, headA)
	tailsAgree := strings.HasSuffix(tailA, tailB) || strings.HasSuffix(tailB, tailA)
	return headsAgree && tailsAgree
}

func (d *Deployment) hasMethod(name string) bool {
	_, found := slices.BinarySearch(d.Methods, name)
	return found
}

// excludes reports whether a method belongs to another type than the one that the deployment serves.
func (d *Deployment) excludes(method string) bool {
	return d.Type != "" && kinds.ReceiverOf(method) != d.Type
}

func (l *deploymentList) removeVersions(versions []*Deployment, blobs *blobStore, now int64) {
	for _, d := range versions {
		l.rec.Delete(d.key())
		blobs.release(d.Attached, now)
	}
}

func (s *State) removeDeployment(c *RemoveDeployment) Result {
	if _, found := s.deployments.position(c.Pattern); !found {
		return refuse(NotFound, "there is no deployment %.200s", c.Pattern)
	}
	calls := s.live.callsIn(c.Pattern)
	if n := s.findCaller(c.Pattern, calls, func(string) bool { return true }); n.caller != "" && !c.Force {
		return refuse(Conflict, "%s calls %.200s, and needs the deployment: end its calls first, or let --force cancel them%s", n.caller, n.method, n.advice)
	}
	if left := s.cancelCalls(pendingEvent{name: c.Pattern}, calls); len(left) > 0 {
		s.switchCalls(left, nil) // as Load would find them
	}
	s.deployments.removeVersions(s.Versions(c.Pattern), &s.blobs, s.Clock)
	s.deployments.remove(c.Pattern)
	s.dropAverages()
	return Result{Code: OK}
}

// auditDeployment adds the event for a new version.
func (a *accessControl) auditDeployment(d *Deployment, at moment) {
	if a.trust.Stage == StageOpen {
		return
	}
	action, detail := "deployment.deploy", fmt.Sprintf("version %d of %s", d.Version, d.Source)
	if d.Restores != 0 {
		action, detail = "deployment.rollback", fmt.Sprintf("%s, like version %d", detail, d.Restores)
	}
	a.audit(at, userEvents, action, d.Pattern, strings.Join(append([]string{detail}, kinds.GrantsIn(d.Needs)...), ", "))
}
