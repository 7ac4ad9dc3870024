//go:build linux

package main

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

func locks() {
	first, a := open(os.O_RDWR)
	_, b := open(os.O_RDWR)
	fails(syscall.Flock(a, syscall.LOCK_SH), nil)
	fails(syscall.Flock(b, syscall.LOCK_SH|syscall.LOCK_NB), nil)
	fails(syscall.Flock(a, syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
	fails(unix.Flock(b, unix.LOCK_UN), nil)
	fails(unix.Flock(a, unix.LOCK_EX|unix.LOCK_NB), nil)
	fails(unix.Flock(a, unix.LOCK_EX|unix.LOCK_NB), nil)
	fails(unix.Flock(b, unix.LOCK_SH|unix.LOCK_NB), unix.EAGAIN)
	fails(unix.Flock(b, unix.LOCK_NB), unix.EINVAL)
	fails(unix.Flock(999, unix.LOCK_EX), unix.EBADF)

	// These locks belong to the process, and are independent of the others.
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	fails(unix.FcntlFlock(uintptr(a), unix.F_SETLK, &lock), nil)
	fails(unix.FcntlFlock(uintptr(b), unix.F_SETLK, &lock), nil)
	fails(unix.FcntlFlock(uintptr(b), unix.F_GETLK, &lock), nil)
	equal(lock.Type, unix.F_UNLCK)

	closing := make(chan bool, 1)
	go func() {
		closing <- true
		fails(first.Close(), nil)
	}()
	fails(unix.Flock(b, unix.LOCK_EX), nil)
	equal(len(closing), 1)
}

// mappings changes a file in random ways, and compares two mappings with it.
func mappings() {
	const page, size = 4096, 64 << 10
	equal(os.Getpagesize(), page)
	f, fd := open(os.O_RDWR)
	appender, writeOnly := open(os.O_WRONLY | os.O_APPEND)
	_, err := unix.Mmap(writeOnly, 0, size, unix.PROT_READ, unix.MAP_SHARED)
	fails(err, unix.EACCES)
	_, err = unix.Mmap(fd, 1, size, unix.PROT_READ, unix.MAP_SHARED)
	fails(err, unix.EINVAL)

	whole := must(unix.Mmap(fd, 0, size, unix.PROT_READ, unix.MAP_SHARED))
	part := must(syscall.Mmap(fd, 2*page, page+1, syscall.PROT_READ, syscall.MAP_SHARED))
	for i := range 500 {
		data := bytes.Repeat([]byte{byte(i)}, rand.N(2*page))
		switch at := rand.Int64N(size / 2); rand.N(8) {
		case 0:
			fails(f.Truncate(at), nil)
		case 1:
			fails(os.Truncate("file", at), nil)
		case 2:
			fails(os.WriteFile("file", data, 0o600), nil)
		case 3:
			must(appender.Write(data))
		case 4:
			must(f.Seek(at, 0))
			must(f.Write(data))
		case 5:
			fails(unix.Munmap(whole), nil)
			fails(unix.Munmap(whole), unix.EINVAL)
			whole = must(unix.Mmap(fd, 0, size, unix.PROT_READ, unix.MAP_SHARED))
		default:
			must(f.WriteAt(data, at))
		}
		want := must(os.ReadFile("file"))
		want = append(want, make([]byte, -len(want)&(page-1))...) // the rest of the last page is zero
		equal(string(whole[:min(size, len(want))]), string(want[:min(size, len(want))]))
		want = want[min(2*page, len(want)):min(3*page+1, len(want))]
		equal(string(part[:len(want)]), string(want))
	}
}

// largeMappings maps far more than the file, as databases do.
func largeMappings() {
	f, fd := open(os.O_RDWR)
	must(f.WriteAt([]byte("old"), 20<<20))
	data := must(unix.Mmap(fd, 0, 10<<30, unix.PROT_READ, unix.MAP_SHARED))
	equal(len(data), 10<<30)
	fails(unix.Madvise(data, unix.MADV_RANDOM), nil)
	fails(os.Remove("file"), nil)
	must(f.WriteAt([]byte("new"), 70<<20))
	fails(f.Close(), nil)
	fails(os.WriteFile("file", []byte("other"), 0o600), nil)
	equal(string(data[:3])+string(data[20<<20:][:3])+string(data[70<<20:][:3]), "\x00\x00\x00oldnew")
}

func anonymousMappings() {
	for flag, kept := range map[int]byte{unix.MAP_PRIVATE: 0, unix.MAP_SHARED: 1} {
		data := must(unix.Mmap(-1, 0, 8192, unix.PROT_READ|unix.PROT_WRITE, flag|unix.MAP_ANON))
		equal(data[0], 0)
		data[0], data[4096] = 1, 1
		fails(unix.Madvise(data[1:], unix.MADV_DONTNEED), unix.EINVAL)
		fails(unix.Madvise(data[4096:], unix.MADV_DONTNEED), nil)
		equal([2]byte{data[0], data[4096]}, [2]byte{1, kept})
		fails(unix.Munmap(data), nil)
	}
}

func space() {
	f, fd := open(os.O_RDWR)
	fails(unix.Fallocate(fd, 0, 100, 1<<20), nil)
	fails(unix.Fallocate(fd, 0, 0, 1), nil)
	fails(unix.Fdatasync(fd), nil)
	equal(must(f.Stat()).Size(), 100+1<<20)
	var disk unix.Statfs_t
	fails(unix.Statfs("missing", &disk), unix.ENOENT)
	fails(unix.Statfs(".", &disk), nil)
	equal(int64(disk.Blocks-disk.Bfree)*disk.Bsize >= 1<<20, true)
}

func limits() {
	_, fd := open(os.O_RDWR)
	_, err := unix.Mmap(fd, 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	fails(err, errors.ErrUnsupported)
	equal(err.Error(), "not supported by the simulator: mmap of a file with any protection but PROT_READ")
	_, err = unix.Mmap(-1, 0, 3<<29, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANON)
	fails(err, errors.ErrUnsupported)
	equal(exec.Command("true").Run().Error(), "not supported by the simulator: subprocesses")
}

// growth exceeds a limit that a write cannot report.
func growth() {
	f, fd := open(os.O_RDWR)
	must(unix.Mmap(fd, 0, 1<<30, unix.PROT_READ, unix.MAP_SHARED))
	must(f.WriteAt([]byte("x"), 65<<20))
}
