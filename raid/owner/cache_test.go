package owner

import (
	"testing"

	"clade/raid"
)

// A cache that is told to be smaller forgets what came first, but not what somebody holds.
func TestCacheShrinksToItsBound(t *testing.T) {
	c := newCache(raid.Layout{K: 2, M: 1, UnitBytes: raid.BlockBytes}, 300*raid.BlockBytes, &raid.Blocks{})
	for no := range uint32(200) {
		r := c.get(raid.RowKey{Block: no})
		for role := range 3 {
			c.install(r, role, make([]byte, raid.BlockBytes), false)
		}
	}
	held := c.rows[raid.RowKey{Block: 0}]
	held.refs++
	c.shrink(0)
	if c.blocks != 300 || c.rows[raid.RowKey{Block: 0}] != held || c.rows[raid.RowKey{Block: 1}] != nil ||
		c.rows[raid.RowKey{Block: 199}] == nil {
		t.Fatalf("%d blocks in %d rows within a bound of 300", c.blocks, len(c.rows))
	}
	c.bound(150 * raid.BlockBytes)
	c.shrink(0)
	if c.blocks != 150 || c.rows[raid.RowKey{Block: 0}] != held || c.rows[raid.RowKey{Block: 150}] != nil ||
		c.rows[raid.RowKey{Block: 199}] == nil {
		t.Errorf("%d blocks in %d rows within a bound of 150", c.blocks, len(c.rows))
	}
	held.refs--
	c.bound(0) // it keeps some
	c.shrink(0)
	if c.blocks == 0 || c.blocks > 64 || c.rows[raid.RowKey{Block: 0}] != nil {
		t.Errorf("%d blocks in %d rows within the least bound", c.blocks, len(c.rows))
	}
}

// What is read again and again stays while much comes that is read once; but not everything can stay.
func TestCacheSparesWhatIsUsed(t *testing.T) {
	c := newCache(raid.Layout{K: 1, UnitBytes: raid.BlockBytes}, 100*raid.BlockBytes, &raid.Blocks{})
	c.install(c.get(raid.RowKey{Extent: 1}), 0, make([]byte, raid.BlockBytes), false)
	for no := range uint32(1000) {
		c.install(c.get(raid.RowKey{Block: no}), 0, make([]byte, raid.BlockBytes), false)
		c.get(raid.RowKey{Extent: 1})
		c.shrink(0)
	}
	if c.blocks != 100 || c.rows[raid.RowKey{Extent: 1}] == nil || c.rows[raid.RowKey{Block: 1}] != nil {
		t.Fatalf("%d blocks within a bound of 100; the one that is always used is there: %v", c.blocks,
			c.rows[raid.RowKey{Extent: 1}] != nil)
	}
	for key := range c.rows {
		c.get(key)
	}
	c.install(c.get(raid.RowKey{Block: 1000}), 0, make([]byte, raid.BlockBytes), false)
	if c.shrink(0); c.blocks != 100 {
		t.Errorf("%d blocks within a bound of 100 when all are used", c.blocks)
	}
}
