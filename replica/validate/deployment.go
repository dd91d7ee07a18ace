package validate

import (
	"cmp"

	"farm/scheduler/record"
)

func deploy(c *record.Deploy) *Refusal {
	d := &c.Deployment
	err := cmp.Or(attachments(d.Attached), requirements(d.Requires, 0), capabilities("the deployment requires", d.Needs, record.MaxNeeds))
	for i := range c.Others {
		err = cmp.Or(err, deploy(&c.Others[i]))
	}
	return err
}
