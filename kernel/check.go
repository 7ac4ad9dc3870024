package kernel

import "fmt"

// These checks run both when a command is encoded and when it is decoded.

func (o Op) onMember() bool { return o >= OpMemberAdd && o <= OpMemberRemove }

func (o Op) onKey() bool { return o >= OpSet && o <= OpCompareAndDelete }

func (o Op) known() bool {
	return o.onKey() || o == OpExpire || o >= OpMemberAdd && o <= OpLabel
}

// maxValueBytes is the length of the longest value.
func (o Op) maxValueBytes() int {
	switch {
	case o.onKey():
		return MaxValueBytes
	case o == OpStage:
		return MaxChunkBytes
	case o == OpSwap:
		return maxSwapBytes
	case o.onSecret():
		return MaxSecretBytes
	case o == OpRestoreStep:
		return maxRestoreStepBytes + 16
	case o == OpAccess:
		return MaxAccessBytes
	}
	return MaxNameBytes
}

func (c *Command) check() error {
	if !c.Op.known() {
		return fmt.Errorf("command: operation %d: %w", c.Op, ErrMalformed)
	}
	if c.Op.onKey() {
		if err := checkPath(c.Path); err != nil {
			return fmt.Errorf("command: %w", err)
		}
	} else if len(c.Path) > MaxNameBytes {
		return fmt.Errorf("command: name of %d bytes is %w of %d", len(c.Path), ErrLimit, MaxNameBytes)
	}
	if value, longest := max(len(c.Value), len(c.PrevValue)), c.Op.maxValueBytes(); value > longest {
		return fmt.Errorf("command: value of %d bytes is %w of %d", value, ErrLimit, longest)
	}
	if c.TTLSeconds > MaxTTLSeconds {
		return fmt.Errorf("command: TTL of %d seconds is %w of %d", c.TTLSeconds, ErrLimit, int64(MaxTTLSeconds))
	}
	if c.Op == OpFeatureLevel {
		return c.checkFeatureLevel()
	}
	if c.Op.onSecret() {
		return c.checkSecret()
	}
	if c.Op == OpLabel {
		return c.checkLabel()
	}
	if c.Op == OpAccess {
		if _, err := decodeAccess(c.Value); err != nil {
			return fmt.Errorf("command: %w", err)
		}
	}
	if c.Op.onMember() {
		if err := c.Member.check(); err != nil {
			return fmt.Errorf("command: %w", err)
		}
	}
	return nil
}

// checkPath returns an error if path is not canonical or exceeds the limits.
func checkPath(path string) error {
	if len(path) > MaxPathBytes {
		return fmt.Errorf("path of %d bytes is %w of %d", len(path), ErrLimit, MaxPathBytes)
	}
	depth, canonical := namesIn(path)
	if !canonical {
		return fmt.Errorf("path %.100q: %w; use a path such as /a/b", path, ErrMalformed)
	}
	if depth > MaxDepth {
		return fmt.Errorf("path depth of %d is %w of %d", depth, ErrLimit, MaxDepth)
	}
	return nil
}

func (m *Member) check() error {
	if m.ID == 0 {
		return fmt.Errorf("member: id 0: %w", ErrMalformed)
	}
	if len(m.Name) > MaxNameBytes {
		return fmt.Errorf("member: name of %d bytes is %w of %d", len(m.Name), ErrLimit, MaxNameBytes)
	}
	for _, list := range [][]string{m.PeerURLs, m.ClientURLs} {
		if len(list) > MaxURLs {
			return fmt.Errorf("member: URL count of %d is %w of %d", len(list), ErrLimit, MaxURLs)
		}
		for _, u := range list {
			if len(u) > MaxURLBytes {
				return fmt.Errorf("member: URL of %d bytes is %w of %d", len(u), ErrLimit, MaxURLBytes)
			}
		}
	}
	return nil
}
