package protocol

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
)

// maxConfig is the greatest size of a connection file, in bytes.
const maxConfig = 64 << 10

// Config is the content of the connection file that Jupyter writes for a kernel.
type Config struct {
	Transport string `json:"transport"` // tcp, or ipc for Unix sockets
	IP        string `json:"ip"`        // with ipc: the beginning of the sockets' paths
	Shell     int    `json:"shell_port"`
	Control   int    `json:"control_port"`
	IOPub     int    `json:"iopub_port"`
	Stdin     int    `json:"stdin_port"`
	Heartbeat int    `json:"hb_port"`
	Scheme    string `json:"signature_scheme"`
	Key       string `json:"key"`
	Notebook  string `json:"jupyter_session"` // path of the notebook; only a Jupyter server sets it
}

// ReadConfig reads and checks a connection file.
func ReadConfig(path string) (Config, error) {
	var c Config
	f, err := os.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	if err = json.NewDecoder(io.LimitReader(f, maxConfig)).Decode(&c); err == nil {
		err = c.check()
	}
	if err != nil {
		return c, fmt.Errorf("connection file %s: %w", path, err)
	}
	return c, nil
}

func (c Config) check() error {
	switch {
	case c.Transport != "tcp" && c.Transport != "ipc":
		return fmt.Errorf("the transport %q is neither tcp nor ipc", c.Transport)
	case c.IP == "" || min(c.Shell, c.Control, c.IOPub, c.Stdin, c.Heartbeat) <= 0:
		return errors.New("the address or a port is missing")
	case c.Key == "":
		return errors.New("the key is empty, so everybody who reaches the kernel could run code with your token")
	case c.Scheme != "hmac-sha256":
		return fmt.Errorf("the signature scheme is %q, but the kernel has only hmac-sha256", c.Scheme)
	}
	return nil
}

// Address returns the network and the address of a port.
func (c Config) Address(port int) (network, address string) {
	if c.Transport == "ipc" {
		return "unix", fmt.Sprintf("%s-%d", c.IP, port)
	}
	if c.IP == "*" {
		return "tcp", ":" + strconv.Itoa(port)
	}
	return "tcp", net.JoinHostPort(c.IP, strconv.Itoa(port))
}

// listen opens a port. It first removes a Unix socket that is in the way.
func (c Config) listen(port int) (net.Listener, error) {
	network, address := c.Address(port)
	if st, err := os.Lstat(address); network == "unix" && err == nil && st.Mode()&os.ModeSocket != 0 {
		os.Remove(address) // a killed kernel has left it
	}
	return net.Listen(network, address)
}
