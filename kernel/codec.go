package kernel

import (
	"encoding/binary"
	"fmt"

	"holdfast/kernel/internal/wire"
)

// codec encodes or decodes the fields of a command. One description serves both directions, so a command that can be
// encoded can also be decoded. An encoding codec never modifies a field. The first error is kept in err.
type codec struct {
	wire.Reader
	decoding bool
	out      []byte // the encoding so far
}

// run encodes or decodes cmd. It takes the codec by value, so that only the copy escapes to the heap.
func (c codec) run(cmd Command) codec {
	cmd.fields(&c)
	return c
}

// check records err, if it is the first error.
func (c *codec) check(err error) {
	if c.Err == nil {
		c.Err = err
	}
}

// require fails with ErrMalformed unless ok is true.
func (c *codec) require(ok bool, problem string) {
	if !ok {
		c.Fail(problem)
	}
}

func (c *codec) limit(name string, size, limit int) {
	if size > limit {
		c.check(fmt.Errorf("%s of %d bytes is %w of %d", name, size, ErrLimit, limit))
	}
}

// number encodes or decodes an integer as an unsigned varint.
func number[T ~uint64 | ~int64 | ~int](c *codec, v *T) {
	if !c.decoding {
		c.out = binary.AppendUvarint(c.out, uint64(*v))
		return
	}
	n := c.Uvarint()
	*v = T(n)
	c.require(uint64(*v) == n, "number out of range")
}

// flags encodes or decodes up to eight booleans as one byte, starting with the lowest bit.
func (c *codec) flags(flags ...*bool) {
	if c.decoding {
		bits := c.Byte()
		unknownBits := bits >> len(flags)
		c.require(unknownBits == 0, "unknown flags")
		for i, flag := range flags {
			*flag = bits&(1<<i) != 0
		}
		return
	}

	var bits byte
	for i, flag := range flags {
		bits |= wire.FlagIf(*flag, 1<<i)
	}
	c.out = append(c.out, bits)
}

// text encodes or decodes a string of at most limit bytes. name identifies the field in errors.
func (c *codec) text(name string, v *string, limit int) {
	if c.decoding {
		*v = c.String(len(c.Rest))
	} else {
		c.out = wire.AppendString(c.out, *v)
	}
	c.limit(name, len(*v), limit)
}

// sharedText is like text, but a decoded string points into the entry.
func (c *codec) sharedText(name string, v *string, limit int) {
	if c.decoding {
		*v = c.SharedString(limit)
	} else {
		c.text(name, v, limit)
	}
}

// list encodes or decodes a slice of at most limit items: its length, and then each item by a call to codeItem. An empty
// list is decoded as nil.
func list[T any](c *codec, items *[]T, limit int, codeItem func(*T)) {
	if c.decoding {
		if length := c.Count(limit); length > 0 {
			*items = make([]T, length)
		}
	} else {
		c.require(len(*items) <= limit, "list too long")
		c.out = binary.AppendUvarint(c.out, uint64(len(*items)))
	}

	for i := 0; i < len(*items) && c.Err == nil; i++ {
		codeItem(&(*items)[i])
	}
}

// array encodes or decodes a fixed number of bytes.
func (c *codec) array(v []byte) {
	if c.decoding {
		c.Fill(v)
	} else {
		c.out = append(c.out, v...)
	}
}

// fixed encodes or decodes an ID as eight bytes.
func (c *codec) fixed(id *uint64) {
	if c.decoding {
		*id = c.Uint64()
	} else {
		c.out = binary.BigEndian.AppendUint64(c.out, *id)
	}
}

// urls encodes or decodes a member's list of URLs, and enforces MaxURLs and MaxURLBytes in both directions.
func (c *codec) urls(list *[]string) {
	if c.decoding {
		*list = c.Strings(MaxURLs, MaxURLBytes)
		return
	}
	if len(*list) > MaxURLs {
		c.check(fmt.Errorf("member: URL count of %d is %w of %d", len(*list), ErrLimit, MaxURLs))
	}
	for _, u := range *list {
		c.limit("member: URL", len(u), MaxURLBytes)
	}
	c.out = wire.AppendStrings(c.out, *list)
}
