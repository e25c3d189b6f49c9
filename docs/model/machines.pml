/* Two machines with one NQN: rule N13 of docs/dev/nvme.md.
 *
 * Three nodes tell each other, with any delay, which machine is connected to them. Ownership moves
 * at any step, and nodes restart. A node has at most one machine, so the owner has one writer.
 *
 * Checked: once the reports have arrived, at most one machine stays connected. After the original
 * has reached all nodes, the clone gets in nowhere.
 * Assumed: a node restarts only when the original has reconnected after the previous restart, and
 * all nodes agree on the owner. */

#define ORIGINAL 1
#define CLONE 2
#define UNKNOWN 3

byte at[3];                  /* the connected machine, or 0 */
byte heard[9];
byte owner;
bool established;

#define HEARD(n, p) heard[3 * n + p]
#define RANK(n) (n == owner -> 0 : n + 1)
#define P(n) ((n + 1) % 3)
#define Q(n) ((n + 2) % 3)
#define SEEN(n, p) (HEARD(n, p) % UNKNOWN)
#define BEST(n) (SEEN(n, P(n)) && (!SEEN(n, Q(n)) || RANK(P(n)) < RANK(Q(n))) -> P(n) : Q(n))
#define WINNER(n) SEEN(n, BEST(n))
#define CURRENT(n) (HEARD(n, P(n)) == at[P(n)] && HEARD(n, Q(n)) == at[Q(n)])
#define REPORTED (CURRENT(0) && CURRENT(1) && CURRENT(2))
#define EVERYWHERE (at[0] == ORIGINAL && at[1] == ORIGINAL && at[2] == ORIGINAL)

#ifdef BUG_N13_YIELD
#define YIELDS(n) false
#else
#define YIELDS(n) (at[n] && WINNER(n) && WINNER(n) != at[n] && RANK(BEST(n)) < RANK(n))
#endif

#ifdef BUG_N13_RESTART
#define INFORMED(n) true
#else
#define INFORMED(n) (HEARD(n, P(n)) != UNKNOWN && HEARD(n, Q(n)) != UNKNOWN)
#endif

#define ADMITS(n, machine) (!at[n] && INFORMED(n) && (!WINNER(n) || WINNER(n) == machine))

proctype node(byte n) {
  do
  :: d_step { ADMITS(n, ORIGINAL) -> at[n] = ORIGINAL }
  :: d_step { ADMITS(n, CLONE) -> at[n] = CLONE; assert(!established) }
  :: d_step { YIELDS(n) -> at[n] = 0; assert(!established) }
  :: d_step { !established -> at[n] = 0 }
  :: HEARD(n, P(n)) = at[P(n)]
  :: HEARD(n, Q(n)) = at[Q(n)]
  :: owner = n
  :: d_step { REPORTED && EVERYWHERE ->
       established = true; at[n] = 0; HEARD(n, P(n)) = UNKNOWN; HEARD(n, Q(n)) = UNKNOWN }
  /* Of two nodes with different machines, one is about to yield. */
  :: d_step { REPORTED && at[n] + at[P(n)] == ORIGINAL + CLONE ->
       if
       :: YIELDS(n)
       :: YIELDS(P(n))
       :: else -> assert(false)
       fi }
  od
}

init { atomic { run node(0); run node(1); run node(2) } }
