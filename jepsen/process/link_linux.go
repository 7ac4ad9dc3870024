package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Link connects two namespaces like a veth pair, but with a delay. It forwards Ethernet frames between two TAP devices,
// because many kernels lack netem. Unlike with a [Relay], each side sees the other's addresses, resets and lost packets.
type Link struct {
	near, far  *os.File
	cancel     context.CancelFunc
	forwarders sync.WaitGroup
}

// NewLink creates the device nearName in near and the device farName in far, both down. Frames from far arrive after
// delay, and frames from near immediately. The caller must call Close.
func NewLink(near *Namespace, nearName string, far *Namespace, farName string, delay time.Duration) (*Link, error) {
	nearDevice, err := near.createTAP(nearName)
	if err != nil {
		return nil, err
	}
	farDevice, err := far.createTAP(farName)
	if err != nil {
		return nil, errors.Join(err, nearDevice.Close())
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &Link{near: nearDevice, far: farDevice, cancel: cancel}
	l.forward(ctx, l.far, l.near, 0)
	l.forward(ctx, l.near, l.far, delay)
	return l, nil
}

func (l *Link) forward(ctx context.Context, to, from *os.File, delay time.Duration) {
	frames := make(chan chunk, maxChunks)
	l.forwarders.Go(func() { readChunks(ctx, from, frames) })
	l.forwarders.Go(func() {
		for frame := range frames {
			time.Sleep(time.Until(frame.received.Add(delay)))
			_, _ = to.Write(frame.data) // a device that is down loses the frame
		}
	})
}

// Close removes the devices.
func (l *Link) Close() error {
	l.cancel()
	err := errors.Join(l.near.Close(), l.far.Close())
	l.forwarders.Wait()
	return err
}

// createTAP creates a TAP device, which exists until the returned file is closed.
func (ns *Namespace) createTAP(name string) (device *os.File, err error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, fmt.Errorf("create the device %s: %w", name, err)
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	err = ns.enter(func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return errors.Join(err, unix.Close(fd))
		}
		device = os.NewFile(uintptr(fd), name)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("create the device %s with /dev/net/tun: %w", name, err)
	}
	return device, nil
}
