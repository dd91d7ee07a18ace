package slowlink

import "testing"

func TestRelayed(t *testing.T) {
	for name, c := range map[string]struct {
		server, client Ends
		want           bool
	}{
		"direct":                  {Ends{"10.0.0.1:7401", "10.0.0.2:500"}, Ends{"10.0.0.2:500", "10.0.0.1:7401"}, false},
		"one machine":             {Ends{"127.0.0.1:7401", "127.0.0.1:500"}, Ends{"127.0.0.1:500", "127.0.0.1:7401"}, false},
		"other zones":             {Ends{"[fe80::1%a]:7401", "[fe80::2%a]:500"}, Ends{"[fe80::2%b]:500", "[fe80::1%b]:7401"}, false},
		"translated client":       {Ends{"10.0.0.1:7401", "10.0.0.2:600"}, Ends{"172.17.0.2:500", "10.0.0.1:7401"}, false},
		"translated server":       {Ends{"172.17.0.2:7401", "10.0.0.2:500"}, Ends{"10.0.0.2:500", "10.0.0.1:80"}, false},
		"client does not say":     {Ends{"10.0.0.1:7401", "10.0.0.2:500"}, Ends{}, false},
		"proxy":                   {Ends{"10.0.0.1:7401", "10.0.0.3:600"}, Ends{"10.0.0.2:500", "10.0.0.3:7401"}, true},
		"tunnel on the same port": {Ends{"127.0.0.1:7401", "127.0.0.1:600"}, Ends{"127.0.0.1:500", "127.0.0.1:7401"}, true},
		"transparent tunnel":      {Ends{"10.0.0.1:7401", "10.0.0.1:600"}, Ends{"192.168.0.2:500", "10.0.0.1:7401"}, true},
	} {
		if got := Relayed(c.server, c.client); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
