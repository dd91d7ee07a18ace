package active

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
)

// DeploymentList has the present versions, sorted by pattern. Each kept version has the record
// dp/<pattern>/<version>.
type DeploymentList struct {
	Rec     record.Records
	Present []*record.Deployment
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

// Load gets the versions of each deployment in ascending order.
func (l *DeploymentList) Load(b []byte) error {
	d, err := decodeDeployment(b)
	if err == nil {
		l.MakePresent(*d)
	}
	return err
}

func (l *DeploymentList) Position(pattern string) (int, bool) {
	return slices.BinarySearchFunc(l.Present, pattern, func(d *record.Deployment, p string) int { return strings.Compare(d.Pattern, p) })
}

// MakePresent keeps a version in memory, without the record or log entry from which it comes.
func (l *DeploymentList) MakePresent(d record.Deployment) *record.Deployment {
	d.Body, d.Description = bytes.Clone(d.Body), nil
	d.Head, _, _ = strings.Cut(d.Pattern, "*")
	d.Pool = d.NewPool()
	i, found := l.Position(d.Pattern)
	if !found {
		l.Present = slices.Insert(l.Present, i, nil)
	}
	l.Present[i] = &d
	return &d
}

// Remove forgets the present version of a pattern.
func (l *DeploymentList) Remove(pattern string) {
	l.Present = slices.DeleteFunc(l.Present, func(d *record.Deployment) bool { return d.Pattern == pattern })
}

// Versions returns the kept versions of the deployments whose keys begin with a prefix, the oldest
// first. It panics if a record is damaged, which Load would have noticed.
func (l *DeploymentList) Versions(prefix string) (list []*record.Deployment) {
	l.Rec.Scan(record.DeploymentPrefix+prefix, "", func(_ string, b []byte) bool {
		d, err := decodeDeployment(b)
		if err != nil {
			panic("scheduler: deployment: " + err.Error())
		}
		list = append(list, d)
		return true
	})
	return list
}

func (l *DeploymentList) Of(namespace string) *record.Deployment {
	for _, d := range l.Present {
		if strings.HasPrefix(namespace, d.Head) && record.Matches(d.Pattern, namespace) { // each call asks several times, and the head is quicker
			return d
		}
	}
	return nil
}

func (l *DeploymentList) RemoveVersions(versions []*record.Deployment, blobs *blobs.Store, now int64) {
	for _, d := range versions {
		l.Rec.Delete(d.Key())
		blobs.Release(d.Attached, now)
	}
}
