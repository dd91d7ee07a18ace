package api

// IsStage reports whether the job has earlier jobs, which makes it a stage of a pipeline.
func (x *JobSpec) IsStage() bool { return x.GetsProducts() || len(x.GetAfter()) > 0 }

// GetsProducts reports whether the job gets the results and files of earlier jobs.
func (x *JobSpec) GetsProducts() bool { return len(x.GetFrom())+len(x.GetFromAll()) > 0 }

// HasMembers reports whether the job groups or spreads the inputs of its earlier jobs.
func (x *JobSpec) HasMembers() bool { return len(x.GetGroupBy()) > 0 || x.GetSpreads() }
