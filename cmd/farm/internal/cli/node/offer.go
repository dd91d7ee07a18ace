package node

import (
	"fmt"
	"log/slog"

	"farm/internal/work/resources/offer"
)

// describeOffer returns a text such as "slots=8 cpus=8 memory=30GiB".
func describeOffer(slots int, o offer.Offer) string { return fmt.Sprintf("slots=%d %v", slots, o) }

// logOffer logs the resources that a node or worker offers to tasks, and those that its process may
// use. It logs a warning if the offer is larger.
func logOffer(log *slog.Logger, verb string, m offer.Machine, o offer.Offer) {
	if o.CPUs > m.CPUs || o.Memory > m.Memory {
		log.Warn("this "+verb+" offers more than its process may use", "offer", o.String(), "found", m.String())
	} else {
		log.Info("this "+verb+" offers resources to tasks", "offer", o.String(), "found", m.String())
	}
}
