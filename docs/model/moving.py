#!/usr/bin/env python3
"""A model of shards that move while they are served (docs/dev/protocol.md, A.6), searched at random.

A volume of two extents begins as 2+1 on six disks. Coding is left out: a batch writes all shards of one row, and a block holds the seq of that batch.
So "any k shards give the newest data" becomes: each shard on an in-sync disk has every answered write. One batch is under way at a time; a resync is one
step; rosters reach all in-sync disks at once; a founding is only judged, not carried on with. Failure domains (T13) are the simulator's matter.

Another layout (T16 to T19) has a smaller model of its own, Relayout: there it matters which blocks share a row. Takeovers and foundings are as above.

  moving.py [seconds] [first seed]       random runs with all rules
  moving.py mutations [runs] [rule ...]  each rule switched off in turn: which run notices first
"""
import copy
import random
import sys
import time

K, DISKS, EXTENTS, ROWS, STEPS = 2, 6, 2, 2, 600
LOST = -1  # a block that is marked as lost
RULES = {
    'T1': 'batches go to the twins, too',
    'T2': 'a region counts as copied when its disk has it',
    'T3': 'no exchange before all is copied',
    'T4': 'a resync includes the twins',
    'T5': 'a twin is none of the k',
    'T6': 'only an active owner that hands over to itself exchanges',
    'T7': 'the epoch of an exchange needs all new disks',
    'T8': 'an old list of shards deletes nothing on a disk that has begun a later epoch',
    'T9': 'a batch is expected only of disks that were there in its epoch',
    'T10': 'no round begins before copies of the control state know it',
    'T11': 'rosters name the last round that has ended',
    'T11b': 'missing disks may have gone on with the twins in place',
    'T12': 'a disk that comes to the volume is fenced at once',
    'T14': 'nothing is marked as lost in order to move it',
    'T15': 'new parity lies on disks that begin as stale ones',
    'T16': 'batches go to the twins of another layout, with parities of the whole row',
    'T17': 'a write leaves these out only when Raft cannot count their row as full',
    'T18': 'what their disk has missed is copied again',
    'T19': 'no exchange while extents with the former layout are planned',
}


class Found(Exception):
    pass


class Member:
    def __init__(self, came, in_sync=True):
        self.came, self.in_sync, self.stale = came, in_sync, 0


class Volume:
    """What Raft has. A place is (disk, generation); a twin is (extent, position, place)."""

    def __init__(self):
        self.extents = [[(d, 0) for d in range(3)] for _ in range(EXTENTS)]
        self.members = {d: Member(0) for d in range(3)}
        self.twins, self.copied, self.swapped, self.dropped = [], 0, False, False
        self.round, self.round_index, self.gen, self.moved = [], 0, 0, 0
        self.epoch, self.last_active, self.index = 1, 1, 1

    def in_sync(self):
        return {d for d, m in self.members.items() if m.in_sync}

    def keeps(self, disks):
        return all(sum(d in disks for d, _ in shards) >= K for shards in self.extents)

    def exchange(self):
        for i, (x, at, place) in enumerate(self.twins):
            self.twins[i], self.extents[x][at] = (x, at, self.extents[x][at]), place
        self.swapped = not self.swapped

    def clone(self):
        v = copy.copy(self)
        v.extents, v.twins, v.round = [list(e) for e in self.extents], list(self.twins), list(self.round)
        v.members = {d: copy.copy(m) for d, m in self.members.items()}
        return v

    def exchanged(self):
        v = self.clone()
        v.exchange()
        return v

    def widens(self):
        return self.round[0][1] == len(self.extents[0])

    def widen(self):
        for x, _, place in self.round:
            self.extents[x].append(place)
        self.moved, self.round = self.round[0][2][1], []

    def held(self, d, twins=True):
        """The shards of a disk, as (extent, generation)."""
        places = [(x, p) for x, e in enumerate(self.extents) for p in e] + [(x, p) for x, _, p in self.twins if twins]
        return {(x, gen) for x, (disk, gen) in places if disk == d}

    def seat(self):
        self.members = {d: self.members.get(d) or Member(self.epoch) for d in range(DISKS) if self.held(d)}


class Disk:
    def __init__(self):
        self.up, self.copy = True, None
        self.forget()

    def forget(self):
        self.fence, self.start, self.shards, self.roster = None, 0, {}, None  # no fence: it does not know the volume

    def make(self, shard):
        self.shards.setdefault(shard, [0] * ROWS)


class Batch:
    def __init__(self, epoch, seq, x, row, parts):
        self.epoch, self.seq, self.x, self.row, self.parts = epoch, seq, x, row, parts  # parts: generation by disk
        self.before, self.answered = {}, False  # what each disk that has the batch had before


class World:
    def __init__(self, seed, off):
        self.rnd, self.off = random.Random(seed), off
        self.v, self.disks = Volume(), [Disk() for _ in range(DISKS)]
        self.answered = [[0] * ROWS for _ in range(EXTENTS)]
        self.seq, self.batch, self.fill, self.at, self.active = 0, None, None, 0, True
        self.hears, self.dies, self.last_new = self.rnd.choice((0.98, 0.9, 0.7)), self.rnd.choice((0.1, 0.6)), 3  # of takeovers; the last disk with twins
        self.asleep, self.unreadable, self.rosters, self.exchanges = [], None, 0, 0
        for d, disk in enumerate(self.disks):
            disk.copy = self.v.clone()
            for shard in self.v.held(d):
                disk.make(shard)
                disk.fence = disk.start = 1
        self.call_roll()
        steps = [(self.write, 5), (self.deliver, 30), (self.drop_disk, 10), (self.resync, 12), (self.plan, 4), (self.drop_round, 0.5),
                 (self.copy_region, 25), (self.tell_copied, 6), (self.hand_over, 6), (self.take_over, 2), (self.flicker, 2), (self.recover, 6), (self.darken, 0.3),
                 (self.tidy, 6), (self.save_copy, 5), (self.strict_read, 3), (self.found_anew, 2)]
        self.steps, self.weights = [s for s, _ in steps], [w * self.rnd.choice((0.3, 1, 1, 3)) for _, w in steps]

    def on(self, rule):
        return rule != self.off

    def any_disk(self):
        d = self.rnd.randrange(DISKS)
        return d, self.disks[d]

    def busy(self):
        return self.batch is not None and not self.batch.answered

    def suffice(self, disks):
        return self.v.keeps(disks) or not self.on('T5') and self.v.exchanged().keeps(disks)

    def call_roll(self):
        v = self.v
        self.rosters += 1
        for d in v.in_sync():
            self.disks[d].roster = (self.rosters, v.epoch, v.in_sync(), v.moved, v.twins[0][2][1] if v.twins else 0)

    # --- The owner ---

    def write(self):
        v = self.v
        if not self.active or self.busy():
            return
        x = self.rnd.randrange(EXTENTS)
        places = v.extents[x] + [p for y, _, p in v.twins if y == x and self.on('T1')]
        self.seq += 1
        self.batch = Batch(v.epoch, self.seq, x, self.rnd.randrange(ROWS), {d: gen for d, gen in places if v.members[d].in_sync})

    def deliver(self):
        for d in self.rnd.sample(range(DISKS), 3):
            self.deliver_to(d, self.disks[d], self.batch)

    def deliver_to(self, d, disk, b):
        if not self.active or not disk.up:
            return
        if self.fill and self.fill[0] == d:
            _, shard, row, seq = self.fill
            blocks = disk.shards[shard]
            blocks[row] = seq if seq == LOST else max(blocks[row], seq)
            self.fill, self.at = None, self.at + self.on('T2')
        elif self.busy() and d in b.parts and d not in b.before and self.v.members[d].in_sync:
            blocks = disk.shards[b.x, b.parts[d]]
            b.before[d], blocks[b.row] = blocks[b.row], b.seq
            self.commit()

    def commit(self):
        b = self.batch
        if self.busy() and set(b.parts) & self.v.in_sync() <= set(b.before):
            b.answered, self.answered[b.x][b.row] = True, b.seq

    def drop_disk(self):
        v, d = self.v, self.rnd.choice([d for d in range(DISKS) if not self.disks[d].up] or [0])
        disk, rest = self.disks[d], v.in_sync() - {d}
        if not self.active or disk.up or d not in v.in_sync() or not self.suffice(rest) or not all(self.disks[o].up for o in rest):
            return
        v.members[d].in_sync, v.members[d].stale = False, self.seq - self.busy()
        v.index += 1
        if self.fill and self.fill[0] == d:
            self.fill = None
        self.call_roll()
        self.commit()

    def read(self, x, row):
        """The row from the shards that can be read; None if they are too few."""
        got = [self.disks[d].shards[x, gen][row] for d, gen in self.v.extents[x] if self.v.members[d].in_sync and self.disks[d].up]
        return got[0] if len(got) >= K and self.unreadable != (x, row) else None

    def resync(self):
        v = self.v
        d = self.rnd.choice(sorted(set(v.members) - v.in_sync()) or [0])
        disk, m = self.disks[d], v.members.get(d)
        if not self.active or self.busy() or m is None or m.in_sync or not all(self.disks[o].up for o in v.in_sync() | {d}) or self.unreadable:
            return
        for x, gen in v.held(d, twins=self.on('T4')):
            for row in range(ROWS):
                seq = self.read(x, row)
                if seq > m.stale or disk.shards[x, gen][row] > m.stale:
                    disk.shards[x, gen][row] = seq
        disk.fence = disk.start = v.epoch
        m.in_sync, self.batch = True, None  # the disks have heard by now that it has committed
        v.index += 1
        self.call_roll()

    def copy_region(self):
        v = self.v
        if not self.active or self.fill or self.busy() or self.at >= len(v.twins) * ROWS:
            return
        (x, _, (d, gen)), row = v.twins[self.at // ROWS], self.at % ROWS
        seq = self.read(x, row)
        if seq is None and self.unreadable == (x, row) and not self.on('T14'):
            seq = LOST
        if seq is not None and v.members[d].in_sync:
            self.fill, self.at = (d, (x, gen), row, seq), self.at + (not self.on('T2'))

    def tell_copied(self):
        if self.active and self.v.twins:
            self.v.copied = self.at

    def strict_read(self):
        """An owner wakes up with a clock that has stood still, and asks its disks whether its epoch is the last."""
        for epoch, shards, answered in self.asleep:
            confirm = sum(self.disks[d].up and self.disks[d].fence is not None and self.disks[d].fence <= epoch for d in shards)
            if confirm > len(shards) - K and answered != self.answered[0]:
                raise Found('the owner of epoch %d answers with old data' % epoch)

    # --- The leader, and epochs ---

    def plan(self):
        v, rnd = self.v, self.rnd
        d = self.last_new = rnd.choice((self.last_new, rnd.randrange(DISKS))) if not v.round and not v.twins else self.last_new
        disk = self.disks[d]
        if v.round or v.twins or not disk.up or d in v.members and not v.members[d].in_sync:
            return
        at, extents = rnd.randrange(len(v.extents[0])), rnd.sample(range(EXTENTS), rnd.choice((1, 2, 2)))
        if len(v.extents[0]) == 3 and d not in v.members and rnd.random() < 0.05:  # more parity
            at, extents = 3, range(EXTENTS)
        self.plan_round(d, at, extents)

    def plan_round(self, d, at, extents):
        v, disk = self.v, self.disks[d]
        v.gen += 1
        v.round = [(x, at, (d, v.gen)) for x in sorted(extents) if all(o != d for o, _ in v.extents[x])]
        v.index += 1
        v.round_index = v.index
        if d not in v.members:
            disk.forget()
            disk.fence = v.epoch if self.on('T12') else 0
        for x, _, _ in v.round:
            disk.make((x, v.gen))

    def drop_round(self):
        self.v.dropped = bool(self.v.twins) and not self.v.swapped

    def turn(self, handed):
        """Shards change their places only here, between epochs."""
        v = self.v
        if v.swapped:
            return v.exchange()
        full = v.copied == len(v.twins) * ROWS or not self.on('T3')
        if v.twins and full and not v.dropped and (handed or not self.on('T6')) and all(v.members[p[0]].in_sync for _, _, p in v.twins):
            return v.exchange()
        if v.dropped:
            v.twins, v.dropped = [], False
            v.seat()
        known = sum(disk.copy.index >= v.round_index for disk in self.disks) > len(v.extents[0]) - K or not self.on('T10')
        if v.twins or not v.round or not known or any(p[0] in v.members and not v.members[p[0]].in_sync for _, _, p in v.round):
            return None
        if not v.widens():
            v.twins, v.round, v.copied = v.round, [], 0
        elif handed:
            v.members[v.round[0][2][0]] = Member(v.epoch, in_sync=not self.on('T15'))
            v.widen()
        return v.seat()

    def hand_over(self):
        if not self.busy():
            self.take_over(handed=self.active)

    def take_over(self, handed=False):
        v, b = self.v, self.batch
        if self.active and not handed:
            self.asleep = self.asleep[-3:] + [(v.epoch, [d for d, _ in v.extents[0] if v.members[d].in_sync], list(self.answered[0]))]
        self.active, self.fill = False, None
        v.epoch += 1
        v.index += 1
        self.turn(handed)
        heard = {d for d in v.members if self.disks[d].up and self.rnd.random() < self.hears}
        for d in heard:
            self.disks[d].fence = v.epoch
        fenced = heard & v.in_sync()
        new = {v.extents[x][at][0] for x, at, _ in v.twins} if v.swapped else set()
        if not v.keeps(fenced) or not new <= fenced and self.on('T7') or self.rnd.random() < self.dies * (not handed):
            return
        stale = self.seq - (b is not None)
        if b and any(d not in b.before for d in set(b.parts) & fenced if v.members[d].came <= b.epoch or not self.on('T9')):
            for d, seq in b.before.items():  # the batch is cut
                if (b.x, b.parts[d]) in self.disks[d].shards:
                    self.disks[d].shards[b.x, b.parts[d]][b.row] = seq
        elif b:
            self.answered[b.x][b.row] = b.seq
        self.activate(fenced, stale)

    def activate(self, fenced, stale):
        v = self.v
        for d in v.in_sync() - fenced:
            v.members[d].in_sync, v.members[d].stale = False, stale
        if v.swapped:
            for now, was in zip(v.extents, v.exchanged().extents):
                if sum(d in fenced for d, _ in now) < sum(d in fenced for d, _ in was):
                    raise Found('an exchange has cost redundancy')
            x, at, _ = v.twins[0]
            v.moved, v.twins, v.copied, v.swapped = v.extents[x][at][1], [], 0, False
            v.seat()
            self.exchanges += 1
        for d in fenced:
            self.disks[d].start = v.epoch
        v.last_active, v.index = v.epoch, v.index + 1
        self.active, self.batch, self.at = True, None, v.copied
        self.call_roll()

    # --- Disks ---

    def flicker(self):
        _, disk = self.any_disk()
        disk.up, self.unreadable = self.rnd.random() < 0.2, None

    def recover(self):
        self.rnd.choice([disk for disk in self.disks if not disk.up] or self.disks).up = True
        if not self.active:
            self.take_over()

    def darken(self):
        self.unreadable = (self.rnd.randrange(EXTENTS), self.rnd.randrange(ROWS))

    def save_copy(self):
        now = self.v.clone()
        for disk in self.rnd.sample(self.disks, 2):
            disk.copy = now if disk.up else disk.copy

    def tidy(self):
        """A node has its disk delete what its state does not name. After a restart that state may be an old one."""
        d, disk = self.any_disk()
        v = self.v if self.rnd.random() < 0.8 else disk.copy
        if not disk.up or v.swapped or disk.start > v.last_active and self.on('T8'):
            return
        named = v.held(d) | {(x, p[1]) for x, _, p in v.round if p[0] == d}
        disk.shards = {s: blocks for s, blocks in disk.shards.items() if s in named or s[1] > v.gen and self.on('T8')}
        if not disk.shards:
            disk.forget()

    # --- What must hold ---

    def check(self, v, disks, who):
        for x, shards in enumerate(v.extents):
            mine = [self.disks[d].shards.get((x, gen)) for d, gen in shards if d in disks]
            if len(mine) < K:
                raise Found('%s: extent %d has too few shards' % (who, x))
            if any(blocks is None or any(seq < want for seq, want in zip(blocks, self.answered[x])) for blocks in mine):
                raise Found('%s: a shard of extent %d lacks an answered write' % (who, x))

    def found_anew(self, gone=None):
        """All logs are lost, and some disks: what would clade recover serve?"""
        gone = gone or self.rnd.choice((self.v.in_sync(), set(self.rnd.sample(range(DISKS), self.rnd.choice((1, 1, 2))))))
        there = [disk for d, disk in enumerate(self.disks) if d not in gone]
        rosters = [disk.roster for disk in there if disk.roster]
        if not rosters or not self.active:
            return
        v = max((disk.copy for disk in there), key=lambda c: c.index).clone()
        _, epoch, in_sync, moved, moving = max(rosters, key=lambda r: r[0])
        if v.swapped:
            v.exchange()
        if epoch < v.last_active:
            return  # the state is newer than all disks that were found: Raft's own list counts, as ever
        told = epoch > v.last_active and self.on('T11')
        for gen in (moved, moving) if told else ():
            if v.round and v.round[0][2][1] == gen and v.widens():
                v.widen()
            elif v.round and v.round[0][2][1] == gen:
                v.twins, v.round = v.round, []
            if gen == moved and v.twins and v.twins[0][2][1] == gen:
                v.exchange()
                v.twins, v.swapped, v.moved = [], False, gen
        if told and (moved != v.moved or moving and not (v.twins and v.twins[0][2][1] == moving)):
            if len(gone) == 1:
                raise Found('no copy knows where the data lie, though only one disk is lost')
            return
        missing = in_sync & gone
        alone = v.keeps(missing) or self.on('T11b') and v.exchanged().keeps(missing)
        whole = {d for d in in_sync - gone if v.held(d) <= set(self.disks[d].shards)}
        if not alone and v.keeps(whole):
            self.check(v, whole, 'after a founding')

    def run(self):
        for step in self.rnd.choices(self.steps, self.weights, k=STEPS):
            try:
                step()
            except (KeyError, TypeError) as e:
                raise Found('a shard that the state names is not there') from e
            if self.active:
                self.check(self.v, self.v.in_sync(), 'in epoch %d' % self.v.epoch)
        return self.exchanges


class Relayout:
    """The present layout is a list of blocks, each the seq of its last write. The twins are 2+1 on three disks, and a row is a region. A parity is the
    pair of its data. Rows from `twinned` on have no twins yet: the volume has grown by them."""

    def __init__(self, seed, off):
        self.rnd, self.off = random.Random(seed), off
        self.blocks, self.seq, self.unreadable = [0] * 4, 0, None
        self.twins, self.stale = [[0] * 2, [0] * 2, [(0, 0)] * 2], {}  # by disk; as of when a disk is stale
        self.ver, self.copied, self.had, self.as_of, self.halted, self.planned = 0, 0, 0, 0, False, False  # in Raft
        self.proposals, self.exchanges = [], 0
        self.take_over()

    def on(self, rule):
        return rule != self.off

    def twinned(self):
        return len(self.twins[0])

    def row(self, r):
        a, b = self.blocks[2 * r:2 * r + 2]
        return a, b, (a, b)

    def full(self):
        return min(self.open | {self.next})

    def changed(self):
        self.ver += 1
        self.claimed = self.copied

    def take_over(self):
        self.changed()
        self.next, self.open, self.halted = self.copied, set(), False

    def write(self):
        at = self.rnd.randrange(len(self.blocks))
        r = at // 2
        left_out = r < self.twinned() and self.unreadable == at ^ 1
        if left_out:
            self.open.add(r)
            if r < self.claimed and self.on('T17'):
                return
        self.seq += 1
        self.blocks[at] = self.seq
        for d in {at % 2, 2} - set(self.stale) if r < self.twinned() and not left_out and self.on('T16') else ():
            self.twins[d][r] = self.row(r)[d]

    def copy(self):
        if self.stale or self.halted:
            return
        if self.next < self.twinned():
            if max(self.row(self.next)[2]) > (self.as_of if self.next < self.had else 0):
                self.open.add(self.next)
            self.next += 1
        for r in sorted(self.open)[:self.rnd.randrange(2)]:
            if self.unreadable not in (2 * r, 2 * r + 1):
                self.open.remove(r)
                for d, block in enumerate(self.row(r)):
                    self.twins[d][r] = block

    def propose(self):
        self.proposals.append((self.ver, self.full()))
        self.claimed = max(self.claimed, self.full())

    def apply(self):
        """Proposals apply late, and in any order."""
        if self.proposals:
            ver, n = self.proposals.pop(self.rnd.randrange(len(self.proposals)))
            if ver == self.ver and (n <= self.copied or not self.stale and not self.halted):
                self.copied = n
                self.changed()

    def disk_goes(self):
        d = self.rnd.randrange(3)
        self.stale.setdefault(d, self.seq)
        if self.rnd.random() < 0.3:  # it is wiped
            self.stale[d], self.twins[d] = 0, [(0, 0) if d == 2 else 0] * self.twinned()
        self.changed()

    def disk_returns(self):
        for d in sorted(self.stale)[:1]:
            s = self.stale.pop(d)
            if self.on('T18'):
                self.as_of = min(s, self.as_of) if self.had > self.copied else s
                self.had, self.copied, self.halted = max(self.had, self.copied), 0, True
            self.changed()

    def darken(self):
        self.unreadable = self.rnd.choice((None, None, self.rnd.randrange(len(self.blocks))))

    def grow(self):
        """One step of three: the extent is planned, it is taken in, it gets twins."""
        if 2 * self.twinned() < len(self.blocks):
            for d, zeros in enumerate((0, 0, (0, 0))):
                self.twins[d].append(zeros)
        elif self.planned:
            self.blocks, self.planned = self.blocks + [0, 0], False
        else:
            self.planned = len(self.blocks) < 8
            return
        self.take_over()

    def exchange(self):
        """Is only judged: the run goes on as if the exchange had been taken back."""
        if 2 * self.copied < len(self.blocks) or self.stale or self.planned and self.on('T19'):
            return
        if self.planned:
            raise Found('the volume would have extents of two layouts')
        if any(twin[r] != self.row(r)[d] for d, twin in enumerate(self.twins) for r in range(self.twinned())):
            raise Found('the new layout lacks an answered write')
        self.exchanges += 1

    def run(self):
        steps = {self.write: 4, self.copy: 12, self.propose: 5, self.apply: 6, self.take_over: 2, self.disk_goes: 0.5, self.disk_returns: 3, self.darken: 2,
                 self.grow: 0.3, self.exchange: 8}
        for step in self.rnd.choices(list(steps), list(steps.values()), k=STEPS):
            step()
        return self.exchanges


LAYOUT_RULES = ('T16', 'T17', 'T18', 'T19')


# Two rules need a longer chain of events than chance finds soon. Disk 3 gets twins of the shards on disk 2.

def begin_round(w, handed):
    w.hears, w.dies = 1, 0
    w.plan_round(3, 2, range(EXTENTS))
    for disk in w.disks:
        disk.copy = w.v.clone()
    w.take_over(handed)


def write_everywhere(w):
    w.write()
    for d, disk in enumerate(w.disks):
        w.deliver_to(d, disk, w.batch)


def disk_returns_as_new(w):
    """A batch that names disk 3 is answered without it. The round is dropped, and the next one makes the disk a new, in-sync member."""
    begin_round(w, True)
    w.disks[3].up = False
    write_everywhere(w)
    w.drop_disk()
    w.v.dropped, w.dies = True, 1
    w.take_over()
    w.disks[3].up = True
    begin_round(w, False)
    w.check(w.v, w.v.in_sync(), 'after the takeover')


def twins_go_on_alone(w):
    """Disks 1 and 2 miss the exchange, and are the only ones that a founding finds."""
    begin_round(w, True)
    while not w.v.copied == EXTENTS * ROWS:
        w.copy_region()
        w.deliver_to(3, w.disks[3], None)
        w.tell_copied()
    w.disks[1].up = w.disks[2].up = False
    w.take_over(handed=True)
    write_everywhere(w)
    w.found_anew({0, 3})


STORIES = {'T9': disk_returns_as_new, 'T11b': twins_go_on_alone}


def mutations(runs, rules):
    unnoticed = 0
    for rule in rules or RULES:
        for seed in range(runs):
            try:
                if rule in LAYOUT_RULES:
                    Relayout(seed, rule).run()
                else:
                    STORIES.get(rule, World.run)(World(seed, rule))
            except Found as e:
                print('%-5s run %5d: %s (without: %s)' % (rule, seed, e, RULES[rule]), flush=True)
                break
        else:
            print('%-5s NOT NOTICED in %d runs' % (rule, runs), flush=True)
            unnoticed += 1
    return unnoticed


def search(seconds, first):
    end, seed, exchanges = time.process_time() + seconds, first, 0
    for story in STORIES.values():
        story(World(first, None))
    while time.process_time() < end:
        try:
            exchanges += World(seed, None).run()
            Relayout(seed, None).run()
        except Found as e:
            print('run %d: %s' % (seed, e))
            return 1
        seed += 1
    print('%d runs with %d exchanges: nothing found' % (seed - first, exchanges))
    return 0


if __name__ == '__main__':
    args = sys.argv[1:]
    if args[:1] == ['mutations']:
        sys.exit(1 if mutations(int(args[1]) if len(args) > 1 else 20000, args[2:]) else 0)
    sys.exit(search(float(args[0]) if args else 60, int(args[1]) if len(args) > 1 else 0))
