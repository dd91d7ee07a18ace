package membership

import (
	"net"
	"net/netip"
	"time"
)

// nameCacheTime is the time for which a host name may still lead to its previous IP address. The
// name servers of Kubernetes keep an answer for 30 seconds, and there can be several in a row.
const nameCacheTime = 2 * time.Minute

// maxStaleTime returns the time for which a correct address can lead to the wrong machine, because
// name servers cache their answers. It is 0 for an IP address.
func maxStaleTime(address string) time.Duration {
	host, _, _ := net.SplitHostPort(address)
	if _, err := netip.ParseAddr(host); err == nil {
		return 0
	}
	return nameCacheTime
}
