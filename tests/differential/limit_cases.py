"""For each limit that `small_limits.py` scales down, commands that exceed it.

In a command, `@name` is a key, `<N>` stands for N bytes, `#N` for N different words, and `$dump` for the
payload of the key `list0`. A semicolon separates commands.
"""

from typing import NamedTuple

ATOMIC = ("multi", "http-multi", "script")
ANYWHERE = ("plain", "http", *ATOMIC)
TRANSACTIONS = ("multi", "http-multi")


class Case(NamedTuple):
    limit: str
    # The family of the random commands around it. Without one, its keys are used by nothing else.
    family: str | None
    setup: str
    commands: str
    modes: tuple[str, ...] = ANYWHERE
    needs_shards: bool = False


def document(limit: str, content: str, command: str) -> Case:
    """Redis has no JSON, so the member `n` shows whether the first edit has had an effect."""
    return Case(limit, None, f'JSON.SET @doc $ {{"n":0,"v":{content}}}', f"JSON.NUMINCRBY @doc $.n 1; {command}", ATOMIC)


def script(limit: str, lua: str) -> Case:
    """`~` stands for a space. The script writes first."""
    source = f"redis.call('INCR',KEYS[1]) {lua}".replace(" ", "~")
    return Case(limit, "strings", "DEL @num0 @str0", f"EVAL {source} 2 @num0 @str0", ("plain", "multi"))


LIST = "DEL @list0; RPUSH @list0 <600> <601>"
HASH = "DEL @hash0; HSET @hash0 a <600> b <600>"
STREAM = "DEL @stream0; XADD @stream0 1-1 f <300>; XADD @stream0 1-2 f <300>; XADD @stream0 1-3 f <300>; XGROUP CREATE @stream0 g 0"
SETS = "DEL @set0 @set1; SADD @set0 #25; SADD @set1 #25"
NESTED = "local t = {} for i = 1, 20 do t = {t} end"

CASES = (
    Case("Key", "strings", "", "SET <101> v"),
    Case("Keys", "strings", "", "DEL #41"),
    Case("Element", "lists", "", "RPUSH @list0 <1001>"),
    Case("StreamEntry", "streams", "", "XADD @stream0 * f <600>"),
    Case("ConsumerName", "streams", "", "XGROUP CREATE @stream0 <101> 0 MKSTREAM"),
    Case("Pattern", "sets", "", "SSCAN @set0 0 MATCH <51>"),
    Case("DescribedCommands", "strings", "", "COMMAND INFO #9"),
    Case("RestoredValue", "lists", f"{LIST} <900>", "RESTORE @list1 0 $dump REPLACE", ("plain", "multi", "script")),
    Case("CollectionReply", "lists", LIST, "LRANGE @list0 0 -1; DEL @list0"),
    Case("CollectionReply", "sorted-sets", "DEL @zset0; ZADD @zset0 1 <600> 2 <601>", "ZRANGE @zset0 0 -1; DEL @zset0", ATOMIC),
    # The value becomes too large within the transaction.
    Case("CollectionReply", "lists", "DEL @list0", "RPUSH @list0 <600>; RPUSH @list0 <600>; LRANGE @list0 0 -1", ATOMIC),
    Case("CollectionReply", "lists", LIST, "RENAME @list0 @list1; LRANGE @list1 0 -1", ATOMIC),
    Case("CollectionReply", "sets", SETS, "SRANDMEMBER @set0 -100; DEL @set0", ATOMIC),
    Case("HashReply", "hashes", HASH, "HGETALL @hash0; DEL @hash0"),
    Case("StringReply", "strings", "SET @str0 <2100>", "GETRANGE @str0 0 -1; DEL @str0"),
    Case("OldString", "strings", "SET @str0 <1100>", "GETDEL @str0; SET @str0 v"),
    Case("OldFields", "hashes", HASH, "HGETDEL @hash0 FIELDS 2 a b; DEL @hash0"),
    Case("Popped", "lists", LIST, "LPOP @list0 2; DEL @list0"),
    # Across shards, LMOVE takes its element with a command that has this limit.
    Case("Popped", "lists", f"{LIST}; LMOVE @list0 @list1 LEFT LEFT", "LPOP @list0", ("plain",), needs_shards=True),
    Case("StreamRead", "streams", STREAM, "XREAD STREAMS @stream0 0; DEL @stream0", ATOMIC),
    Case("StreamRead", "streams", STREAM, "XREADGROUP GROUP g alice NOACK STREAMS @stream0 >; DEL @stream0", ATOMIC),
    Case("Dump", None, "SET @str0 <6000>", "DUMP @str0; DEL @str0", ATOMIC),
    Case("Work", "strings", "DEL @hll0; PFADD @hll0 a", "PFCOUNT" + " @hll0" * 35 + "; DEL @hll0"),
    Case("Combined", "sets", SETS, "SUNIONSTORE @union @set0 @set1; DEL @set0 @set1"),
    Case("Lcs", "strings", "SET @str0 <150>; SET @str1 <150>", "LCS @str0 @str1; DEL @str0"),
    Case("SplitWrites", "strings", "SET @str0 <1600>", "COPY @str0 @str1 REPLACE; DEL @str0", needs_shards=True),
    Case("MovedValues", None, "SET @str0 <1100000>", "RENAME @str0 @str1", ("plain", "multi"), needs_shards=True),
    document("JsonPath", "1", "JSON.GET @doc $.<101>"),
    document("ParsedPaths", "1", "JSON.GET @doc #38"),
    document("JsonReply", '"<600>"', "JSON.GET @doc $.v"),
    document("JsonScanned", '[[[[["<1300>"]]]]]', "JSON.TYPE @doc $..*..x"),
    document("JsonMatches", f"[{'0,' * 60}0]", "JSON.NUMINCRBY @doc $.v[*] 1"),
    document("Document", "1", 'JSON.SET @doc $.v "<1600>"'),
    document("DocumentDepth", "1", "JSON.SET @doc $.v [[[[[[[[[1]]]]]]]]]"),
    Case("TransactionCommands", "strings", "", "; ".join(["INCR @num0"] * 25), TRANSACTIONS),
    Case("TransactionBytes", "strings", "", "SET @str0 <9000>", TRANSACTIONS),
    Case("TransactionReply", "strings", "SET @str0 <1500>", "GET @str0; GET @str0; GET @str0; DEL @str0", TRANSACTIONS),
    Case("TransactionReply", "strings", "MSET @a <900> @b <900> @c <900> @d <900> @e <900>", "; ".join(f"GETDEL @{key}" for key in "abcde"), TRANSACTIONS),
    Case("TransactionReply", "strings", "SET @str0 <1400>", "COPY @str0 @str1 REPLACE; GET @str0; GET @str1; GET @str1", TRANSACTIONS),
    Case("OwnReplies", "strings", "", "ECHO <1600>; ECHO <1600>", TRANSACTIONS),
    Case("Subscriptions", "strings", "", "SUBSCRIBE #9", ("multi",)),
    Case("CollectionReply", None, LIST, "RPUSH @list0 a; LRANGE @list0 0 -1; DEL @list0", ("weak",)),
    Case("WeakTransaction", None, "DEL @str0", "APPEND @str0 <900>; APPEND @str0 <900>", ("weak",)),
    Case("WeakRemoval", None, "DEL @zset0; ZADD @zset0 1 a 2 <300> 3 <301> 4 b", "ZADD @zset0 5 c; ZREMRANGEBYRANK @zset0 1 2", ("weak",)),
    script("ScriptBudget", "pcall(function() for i = 1, 3e6 do end end)"),
    script("ScriptMemory", "local t = {} for i = 1, 600 do t[i] = ('x'):rep(100) end pcall(cjson.encode, t)"),
    script("ScriptCommand", "redis.pcall('SET', KEYS[2], ('x'):rep(2600))"),
    script("ScriptEffects", "for i = 1, 5 do redis.pcall('SET', KEYS[2], ('x'):rep(900)) end"),
    script("ScriptGrowth", "for i = 0, 39 do redis.pcall('SETRANGE', KEYS[2], i * 1024, 'x') end"),
    script("ScriptKeys", "for i = 1, 20 do redis.pcall('EXISTS', '{t}' .. ('x'):rep(50) .. i) end"),
    script("ScriptReply", "return ('x'):rep(5000)"),
    script("ScriptReplyDepth", f"{NESTED} return t"),
    script("ScriptLine", "return {big_number = ('1'):rep(600)}"),
    script("ScriptPattern", "pcall(string.find, 'a', ('a?'):rep(60))"),
    script("ScriptValueDepth", f"{NESTED} pcall(cjson.encode, t)"),
    script("ScriptValueDepth", "pcall(cmsgpack.unpack, string.char(145):rep(20))"),
)
