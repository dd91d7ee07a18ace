package cargo

import (
	"context"
	"slices"
	"time"

	"farm/api"
	"farm/internal/work/feature"
	"farm/internal/work/kinds"
	"farm/internal/work/label"
)

// If no present worker can run new work, nobody knows the release of the workers that will come. Each bundle with attributes
// then travels with a plain twin, which the farm gives to the workers that cannot read attributes.

// plainSpaceShare is the part of the farm's free space that the files of one job or task can need at most if they
// get twins. A twin needs few new chunks, but counts in full towards the limit of files.
const plainSpaceShare = 4

// Demand is what a task asks of its worker.
type Demand struct {
	Kind      *kinds.Kind
	Labels    map[string]string
	Grants    []string
	CPUs      int
	Memory    int64
	Resources map[string]int
}

// suits reports whether a worker could take a task now or after its other ones.
func (d Demand) suits(w *api.WorkerInfo) bool {
	grants, _ := kinds.GrantNeeds(d.Grants) // the submission has the same error
	for _, need := range slices.Concat(label.Capabilities(d.Labels), grants, []string{d.Kind.Capability("")}) {
		if !slices.Contains(w.Has, need) {
			return false
		}
	}
	for name, n := range d.Resources {
		if int(w.Offers.GetCounted()[name]) < n {
			return false
		}
	}
	return w.State == "ready" && int(w.Offers.GetCpus()) >= d.CPUs && w.Offers.GetMemory() >= d.Memory
}

// AwaitsWorkers reports whether work with so many bytes of files must suit the workers of every release.
func (c *Carrier) AwaitsWorkers(ctx context.Context, d Demand, bytes int64) (bool, error) {
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}, false)
	if err != nil {
		return false, err
	}
	s := r.GetStatus()
	return feature.PlainBundles.In(s.GetLevel()) && bytes <= FileSpace(s)/plainSpaceShare && !slices.ContainsFunc(s.GetWorkers(), d.suits), nil
}

// PlainTwin returns a parcel with the same files as one that has attributes.
func (p *Parcel) PlainTwin() (*Parcel, error) {
	list, err := p.List.WithoutAttributes()
	if err != nil {
		return nil, err
	}
	return &Parcel{what: p.what, Size: list.Size(), content: list, List: list, cached: manifestPath(list, time.Now())}, nil
}

// AddPlain gives the shared files a twin if they have attributes. The workers that need one cannot read a large bundle.
func (a *Attachments) AddPlain(ctx context.Context) error {
	i := slices.IndexFunc(a.Parcels, (*Parcel).HasAttributes)
	if i < 0 || a.Parcels[i].IsLarge() {
		return nil
	}
	twin, err := a.Parcels[i].PlainTwin()
	if err != nil {
		return err
	}
	if err := twin.DescribeBundle(ctx); err != nil {
		return err
	}
	a.Message.PlainShared, a.Parcels = twin.Manifest, append(a.Parcels, twin)
	return nil
}
