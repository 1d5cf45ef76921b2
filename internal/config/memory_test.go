package config

import "testing"

func TestMemoryLimit(t *testing.T) {
	const gib = 1 << 30
	for text, want := range map[string]uint64{
		"0.6": gib * 6 / 10, "1": gib, "1.0": gib, "0.0001": gib / 10000, "2GiB": 2 * gib, "300MB": 300_000_000, "2": 2,
	} {
		l, err := parseMemoryLimit(text)
		if got := l.of(gib); err != nil || got != want {
			t.Errorf("memory limit %q of 1 GiB = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-0.5", "lots", "60%"} {
		if l, err := parseMemoryLimit(text); err == nil {
			t.Errorf("memory limit %q = %+v; want an error", text, l)
		}
	}
	if got := (memoryLimit{fraction: 0.6}).of(0); got != 0 {
		t.Errorf("a fraction of an unknown total = %d; want 0", got)
	}
}

// A running node takes 0, but none starts with it.
func TestMemoryLimit_Zero(t *testing.T) {
	for _, text := range []string{"0", "0.0", "0MB"} {
		if l, err := parseMemoryLimit(text); err != nil || l.of(1<<30) != 1 {
			t.Errorf("%s is %+v, %v", text, l, err)
		}
		if c, err := load(t, "rabbitmq.conf", "vm_memory_high_watermark.absolute = "+text); err == nil && c.checkMemoryLimit() == nil {
			t.Errorf("a node starts with %s", text)
		}
	}
}
