package active

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
)

// Deployments has the present versions, sorted by pattern. Each kept version has the record
// dp/<pattern>/<version>.
type Deployments struct {
	rec     record.Records
	present []*record.Deployment
}

func decodeDeployment(b []byte) (*record.Deployment, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "deployment record", Got: v, Want: record.RecordVersion}
	}
	d := record.ReadDeployment(r)
	if len(r.Rest()) > 0 {
		d.ReadServiceFields(r)
	}
	return &d, r.Done()
}

// load gets the versions of each deployment in ascending order.
func (l *Deployments) load(b []byte) error {
	d, err := decodeDeployment(b)
	if err == nil {
		l.MakePresent(*d)
	}
	return err
}

func (l *Deployments) position(pattern string) (int, bool) {
	return slices.BinarySearchFunc(l.present, pattern, func(d *record.Deployment, p string) int { return strings.Compare(d.Pattern, p) })
}

// MakePresent keeps a version in memory, without the record or log entry from which it comes.
func (l *Deployments) MakePresent(d record.Deployment) *record.Deployment {
	d.Body, d.Description = bytes.Clone(d.Body), nil
	d.Head, _, _ = strings.Cut(d.Pattern, "*")
	d.Pool = d.NewPool()
	i, found := l.position(d.Pattern)
	if !found {
		l.present = slices.Insert(l.present, i, nil)
	}
	l.present[i] = &d
	return &d
}

// Remove forgets the present version of a pattern.
func (l *Deployments) Remove(pattern string) {
	l.present = slices.DeleteFunc(l.present, func(d *record.Deployment) bool { return d.Pattern == pattern })
}

// Versions returns the kept versions of the deployments whose keys begin with a prefix, the oldest
// first. It panics if a record is damaged, which Load would have noticed.
func (l *Deployments) Versions(prefix string) (list []*record.Deployment) {
	l.rec.Scan(record.DeploymentPrefix+prefix, "", func(_ string, b []byte) bool {
		d, err := decodeDeployment(b)
		if err != nil {
			panic("scheduler: deployment: " + err.Error())
		}
		list = append(list, d)
		return true
	})
	return list
}

func (l *Deployments) Of(namespace string) *record.Deployment {
	for _, d := range l.present {
		if strings.HasPrefix(namespace, d.Head) && record.Matches(d.Pattern, namespace) { // each call asks several times, and the head is quicker
			return d
		}
	}
	return nil
}

func (l *Deployments) RemoveVersions(versions []*record.Deployment, blobs *blobs.Store, now int64) {
	for _, d := range versions {
		l.rec.Delete(d.Key())
		blobs.Release(d.Attached, now)
	}
}

// NewDeployments returns a table without deployments.
func NewDeployments(rec record.Records) Deployments { return Deployments{rec: rec} }

// Load reads the present version of each deployment.
func (l *Deployments) Load() error { return record.LoadEach(l.rec, record.DeploymentPrefix, l.load) }

// Present returns the present versions, sorted by pattern. The caller must not change the list.
func (l *Deployments) Present() []*record.Deployment { return l.present }

// Find returns the present version of a pattern, or nil.
func (l *Deployments) Find(pattern string) *record.Deployment {
	if i, found := l.position(pattern); found {
		return l.present[i]
	}
	return nil
}

// PutVersion writes the record of a version.
func (l *Deployments) PutVersion(d *record.Deployment) { l.rec.Put(d.Key(), d.Record()) }

// Widen moves the kept versions of a deployment to a wider pattern. MakePresent must follow.
func (l *Deployments) Widen(from, to string, versions []*record.Deployment) {
	l.Remove(from)
	for _, d := range versions {
		narrowKey := d.Key()
		d.Pattern = to
		l.PutVersion(d)
		l.rec.Delete(narrowKey)
	}
}
