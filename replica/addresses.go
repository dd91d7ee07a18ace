package replica

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
)

// checkAddresses sets empty listen addresses to their defaults and validates all addresses.
func (c *Config) checkAddresses() error {
	for _, a := range []*string{&c.Listen, &c.Raft} {
		if *a == "" {
			*a = "127.0.0.1:0"
		}
	}
	for _, a := range slices.Concat([]string{c.Listen, c.Raft}, c.Join) {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return fmt.Errorf("%q must have the form HOST:PORT", a)
		}
	}
	for _, a := range []string{c.Advertise, c.AdvertiseRaft} {
		if host, port, err := net.SplitHostPort(a); a != "" && (err != nil || allAddresses(host) || port == "0") {
			return fmt.Errorf("cannot advertise %q: give the HOST:PORT of one machine", a)
		}
	}
	return c.setAdvertised()
}

// setAdvertised chooses an address to advertise for each listener on all interfaces, because
// other machines cannot call such an address. It takes the host from another configured
// address.
func (c *Config) setAdvertised() error {
	host := ""
	for _, a := range []string{c.Advertise, c.AdvertiseRaft, c.Listen, c.Raft} {
		if h, _, err := net.SplitHostPort(a); err == nil && host == "" && !allAddresses(h) {
			host = h
		}
	}
	for _, a := range []struct {
		listen     string
		advertise  *string
		name, flag string
	}{{c.Listen, &c.Advertise, "clients and other nodes", "--advertise"}, {c.Raft, &c.AdvertiseRaft, "other nodes", "--advertise-raft"}} {
		h, port, _ := net.SplitHostPort(a.listen)
		if *a.advertise != "" || !allAddresses(h) {
			continue
		}
		if host == "" || port == "0" {
			return fmt.Errorf("%s listens on all addresses of this machine: give the address for %s with %s HOST:PORT", a.listen, a.name, a.flag)
		}
		*a.advertise = net.JoinHostPort(host, port)
	}
	return nil
}

// allAddresses reports whether a host stands for all interfaces of this machine.
func allAddresses(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// webHosts returns the hosts under which clients may call the HTTP listener.
func (c *Config) webHosts() (list []string) {
	for _, addr := range []string{c.HTTP.Address, c.Listen, c.Advertise} {
		if host, _, _ := net.SplitHostPort(addr); !allAddresses(host) {
			list = append(list, host)
		}
	}
	return append(list, serviceHosts(c.Advertise)...)
}

// serviceHosts returns the names of the Kubernetes service "farm" in the namespace of a pod, if an
// address has the form POD.SERVICE.NAMESPACE.svc[.DOMAIN]:PORT. Every certificate has the name
// "farm".
func serviceHosts(address string) []string {
	host, _, _ := net.SplitHostPort(address)
	labels := strings.SplitN(host, ".", 5)
	if len(labels) < 4 || labels[3] != "svc" {
		return nil
	}
	service, domain := "farm."+labels[2], "cluster.local"
	if len(labels) == 5 {
		domain = cmp.Or(strings.TrimSuffix(labels[4], "."), domain)
	}
	return []string{service, service + ".svc", service + ".svc." + domain}
}
