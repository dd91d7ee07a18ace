package replica

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
)

// A node has two listeners for the farm, the API and Raft. Each has a listen address, and can
// advertise another address, at which other machines call it. This file checks these addresses, and
// derives the names in the certificate of the HTTP listener.

// anyPort lets the system choose a free port.
const anyPort = "0"

// checkAddresses sets empty listen addresses to their defaults and validates all addresses.
func (c *Config) checkAddresses() error {
	for _, address := range []*string{&c.Listen, &c.Raft} {
		if *address == "" {
			*address = "127.0.0.1:0"
		}
	}
	for _, address := range slices.Concat([]string{c.Listen, c.Raft}, c.Join) {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return fmt.Errorf("%q must have the form HOST:PORT", address)
		}
	}
	for _, address := range []string{c.Advertise, c.AdvertiseRaft} {
		if address == "" {
			continue
		}
		if host, port, err := net.SplitHostPort(address); err != nil || isWildcardHost(host) || port == anyPort {
			return fmt.Errorf("cannot advertise %q: give the HOST:PORT of one machine", address)
		}
	}
	return c.setAdvertised()
}

// setAdvertised chooses an address to advertise for each listener on all interfaces, because other
// machines cannot call a wildcard address. It takes the host from another configured address.
func (c *Config) setAdvertised() error {
	ownHost := firstSpecificHost(c.Advertise, c.AdvertiseRaft, c.Listen, c.Raft)
	listeners := []struct {
		listen    string
		advertise *string
		callers   string // for the error message, like flag
		flag      string
	}{
		{listen: c.Listen, advertise: &c.Advertise, callers: "clients and other nodes", flag: "--advertise"},
		{listen: c.Raft, advertise: &c.AdvertiseRaft, callers: "other nodes", flag: "--advertise-raft"},
	}
	for _, l := range listeners {
		host, port, _ := net.SplitHostPort(l.listen)
		if *l.advertise != "" || !isWildcardHost(host) {
			continue
		}
		if ownHost == "" || port == anyPort {
			return fmt.Errorf("%s listens on all addresses of this machine: give the address for %s with %s HOST:PORT", l.listen, l.callers, l.flag)
		}
		*l.advertise = net.JoinHostPort(ownHost, port)
	}
	return nil
}

// firstSpecificHost returns the first host in the addresses that is no wildcard, or "".
func firstSpecificHost(addresses ...string) string {
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil && !isWildcardHost(host) {
			return host
		}
	}
	return ""
}

// isWildcardHost reports whether a host stands for all interfaces of this machine.
func isWildcardHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || (ip != nil && ip.IsUnspecified())
}

// webHosts returns the hosts under which clients may call the HTTP listener.
func (c *Config) webHosts() (list []string) {
	for _, addr := range []string{c.HTTP.Address, c.Listen, c.Advertise} {
		if host, _, _ := net.SplitHostPort(addr); !isWildcardHost(host) {
			list = append(list, host)
		}
	}
	return append(list, serviceHosts(c.Advertise)...)
}

// serviceHosts returns the DNS names of the Kubernetes service "farm" in the namespace of a pod, if
// an address has the form POD.SERVICE.NAMESPACE.svc[.DOMAIN]:PORT. It leaves out the bare name
// "farm", which every certificate has.
func serviceHosts(address string) []string {
	// These constants are the indexes of the labels in the host name.
	const (
		namespaceLabel = 2
		svcLabel       = 3
		domainLabel    = 4 // has the rest of the name
	)
	host, _, _ := net.SplitHostPort(address)
	labels := strings.SplitN(host, ".", domainLabel+1)
	if len(labels) <= svcLabel || labels[svcLabel] != "svc" {
		return nil
	}
	service := "farm." + labels[namespaceLabel]
	domain := "cluster.local"
	if len(labels) > domainLabel {
		domain = cmp.Or(strings.TrimSuffix(labels[domainLabel], "."), domain)
	}
	return []string{service, service + ".svc", service + ".svc." + domain}
}
