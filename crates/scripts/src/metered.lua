-- Replaces the functions of Lua's standard library that could escape the budget: those that catch
-- errors, those whose cost grows with their input, and the compiler. It runs once, and changes the
-- real globals; `environment.lua` chooses what a script sees of them.
local own, strings = ...
local spend, caught, restart_hook, collected = own.spend, own.caught, own.restart_hook, own.collected
local collectgarbage, error, load, newproxy, next, pcall, rawget, select, tonumber, type, unpack =
  collectgarbage, error, load, newproxy, next, pcall, rawget, select, tonumber, type, unpack

-- Work below this many units is covered by the instructions of the wrapper.
local SMALL = 32
local LARGEST_INDEX = 2 ^ 31 - 1
local MAX_VALUES = 8000

-- Raises the error of a bad argument at the caller of a wrapper.
local function expected(number, name, kind, value)
  error("bad argument #" .. number .. " to '" .. name .. "' (" .. kind .. " expected, got " .. type(value) .. ")", 3)
end

-- The garbage collector (see heap.rs). Each cycle finalizes one userdata, which makes the next.
local interval
local template, watcher = newproxy(true), setmetatable({}, { __mode = "v" })
local function watch()
  watcher[1] = newproxy(template)
  local pause
  pause, interval = collected()
  collectgarbage("setpause", pause)
end
getmetatable(template).__gc = watch
collectgarbage("setstepmul", 0)
watch()

-- Errors. `caught` raises again if the script has exceeded a limit.
local first_byte, BRACKET = string.byte, string.byte("[")

local function catch(failure, interval_before)
  -- A finalizer that is called on a full stack fails before it has made its successor.
  if not watcher[1] then
    watch()
  end
  -- The error may have come from a coroutine that changed the hook's interval.
  if interval ~= interval_before then
    restart_hook()
  elseif type(failure) == "string" and failure ~= "not enough memory" and first_byte(failure) ~= BRACKET then
    -- The error of a limit is never a string, and this one has no position in the sandbox to remove.
    return failure
  end
  return caught(failure)
end

local function after_pcall(interval_before, is_ok, ...)
  if is_ok then
    return true, ...
  end
  local failure = catch((...), interval_before)
  local text = type(failure) == "table" and rawget(failure, "err")
  return false, type(text) == "string" and text or failure
end

function _G.pcall(...)
  return after_pcall(interval, pcall(...))
end

-- Lua runs a message handler where the error was raised. If that is in the hook or in a finalizer,
-- hooks are off and nothing could stop the handler. So it runs after the stack is unwound, which a
-- script cannot tell without the debug library.
local function after_xpcall(interval_before, handler, is_ok, ...)
  if is_ok then
    return true, ...
  end
  local is_handled, result = pcall(handler, catch((...), interval_before))
  if not is_handled then
    catch(result)
    result = "error in error handling"
  end
  return false, result
end

function _G.xpcall(body, ...)
  if select("#", ...) == 0 then
    error("bad argument #2 to 'xpcall' (value expected)", 2)
  end
  return after_xpcall(interval, (...), pcall(body))
end

-- Coroutines. Each has its own hook, which must follow the interval after every switch.
local create, resume, wrap, yield = coroutine.create, coroutine.resume, coroutine.wrap, coroutine.yield

local function switched(interval_before, ...)
  if interval ~= interval_before then
    restart_hook()
  end
  return ...
end

local function hooked(name, body)
  if type(body) ~= "function" then
    error("bad argument #1 to '" .. name .. "' (Lua function expected)", 3)
  end
  return function(...)
    restart_hook()
    return body(...)
  end
end

local function after_resume(is_ok, ...)
  if is_ok then
    return true, ...
  end
  return false, catch((...), interval)
end

function coroutine.create(body)
  return create(hooked("create", body))
end

function coroutine.resume(...)
  return after_resume(switched(interval, resume(...)))
end

function coroutine.yield(...)
  return switched(interval, yield(...))
end

function coroutine.wrap(body)
  local continue = wrap(hooked("wrap", body))
  return function(...)
    return switched(interval, continue(...))
  end
end

-- Strings. The table is also the index of every string, so methods are replaced as well. `sub`
-- stays: like `..` it only copies, and the collector charges for what it allocates.
for _, name in ipairs({ "find", "format", "gsub", "lower", "match", "rep", "reverse", "upper" }) do
  string[name] = strings[name]
end
string.dump = nil
getmetatable("").__metatable = false

local next_match, byte, sub, match = strings.next_match, string.byte, string.sub, strings.match

local function counted(...)
  local count = select("#", ...)
  if count > SMALL then
    spend(count)
  end
  return ...
end

function string.byte(text, first, last)
  if last == nil or last == first then
    return byte(text, first, last)
  end
  return counted(byte(text, first, last))
end

-- These convert every argument to a number, and each could be the same long string.
local char, max, min = string.char, math.max, math.min
local FEW = 4

local function numbers(...)
  local values = { ... }
  for at = 1, select("#", ...) do
    if type(values[at]) == "string" then
      spend(#values[at] / 2)
    end
  end
end

function string.char(...)
  if select("#", ...) > FEW then
    numbers(...)
  end
  return char(...)
end

function math.max(...)
  if select("#", ...) > FEW then
    numbers(...)
  end
  return max(...)
end

function math.min(...)
  if select("#", ...) > FEW then
    numbers(...)
  end
  return min(...)
end

local short_gmatch = strings.switch.gmatch

function string.gmatch(subject, pattern)
  local following = short_gmatch(subject, pattern)
  if following then
    return following
  elseif type(subject) ~= "string" and type(subject) ~= "number" then
    expected(1, "gmatch", "string", subject)
  elseif type(pattern) ~= "string" and type(pattern) ~= "number" then
    expected(2, "gmatch", "string", pattern)
  end
  local offset = 0
  local function advance(next_offset, ...)
    offset = next_offset
    return ...
  end
  return function()
    return advance(next_match(subject, pattern, offset))
  end
end
string.gfind = string.gmatch

function _G.tonumber(value, base)
  if type(value) == "string" and #value > SMALL then
    spend(#value / 2)
  end
  return tonumber(value, base)
end

-- Tables.
local insert, remove, sort = table.insert, table.remove, table.sort
table.concat = strings.concat

-- Lua converts an index to a C int without a check, so a larger one could mean anything.
local function index(number, name, value)
  local position = _G.tonumber(value)
  if not position then
    error("bad argument #" .. number .. " to '" .. name .. "' (number expected, got " .. type(value) .. ")", 3)
  elseif not (position > -LARGEST_INDEX and position < LARGEST_INDEX) then
    error("bad argument #" .. number .. " to '" .. name .. "' (position out of bounds)", 3)
  end
  return position
end

function _G.unpack(list, first, last)
  if type(list) ~= "table" then
    expected(1, "unpack", "table", list)
  elseif first == nil and last == nil then
    if #list > SMALL then
      spend(#list < MAX_VALUES and #list or 0)
    end
    return unpack(list)
  end
  first, last = _G.tonumber(first or 1) or index(2, "unpack", first), _G.tonumber(last or #list) or index(3, "unpack", last)
  if last < first then
    return
  elseif last - first >= MAX_VALUES then
    error("too many results to unpack", 2)
  elseif last - first > SMALL then
    spend(last - first)
  end
  return unpack(list, index(2, "unpack", first), (index(3, "unpack", last)))
end

function table.insert(list, ...)
  if type(list) ~= "table" then
    expected(1, "insert", "table", list)
  end
  local count = select("#", ...)
  if count == 2 then
    local moved = #list - index(2, "insert", (...))
    if moved > SMALL then
      spend(2 * moved)
    end
  elseif count ~= 1 then
    error("wrong number of arguments to 'insert'", 2)
  end
  insert(list, ...)
end

function table.remove(list, position)
  if type(list) ~= "table" then
    expected(1, "remove", "table", list)
  elseif position ~= nil then
    position = index(2, "remove", position)
    if position >= 1 and #list - position > SMALL then
      spend(2 * (#list - position))
    end
  end
  return remove(list, position)
end

local function less(a, b)
  return a < b
end

-- Every comparison runs Lua code, so the hook counts it. `own.sort` takes the common long lists.
function table.sort(list, before)
  if type(list) ~= "table" then
    expected(1, "sort", "table", list)
  elseif before == nil then
    if #list <= SMALL or not own.sort(list) then
      sort(list, less)
    end
    return
  elseif type(before) ~= "function" then
    expected(2, "sort", "function", before)
  end
  return sort(list, own.is_lua(before) and before or function(a, b) return (before(a, b)) end)
end

function table.maxn(list)
  if type(list) ~= "table" then
    expected(1, "maxn", "table", list)
  end
  local largest = 0
  for key in next, list do
    if type(key) == "number" and key > largest then
      largest = key
    end
  end
  return largest
end

function table.foreach(list, visit)
  for key, value in next, list do
    local result = visit(key, value)
    if result ~= nil then
      return result
    end
  end
end

function table.foreachi(list, visit)
  for key = 1, #list do
    local result = visit(key, rawget(list, key))
    if result ~= nil then
      return result
    end
  end
end

function _G.collectgarbage(option)
  if option == "count" then
    return collectgarbage("count")
  elseif option == nil or option == "collect" or option == "step" then
    collectgarbage("collect")
    return option == "step" or 0
  elseif option == "stop" or option == "restart" or option == "setpause" or option == "setstepmul" then
    return 0
  end
  error("bad argument #1 to 'collectgarbage' (invalid option '" .. tostring(option) .. "')", 2)
end

-- The compiler takes quadratic time for some texts. It reads them in pieces, and the limits are
-- checked before each.
local PIECE_BYTES = 512

local function compile(text, name, units_per_byte)
  if byte(text, 1) == 27 then
    return nil, "only text can be loaded"
  end
  -- The parser does not protect the chunk's name from the collector. It is safe while this very
  -- string, which C sees whole, is an argument of `load`.
  name = match(sub(name, 1, 256), "^%Z*")
  local offset = 0
  local compiled, why = load(function()
    local piece = sub(text, offset + 1, offset + PIECE_BYTES)
    offset = offset + PIECE_BYTES
    spend(#piece * units_per_byte)
    own.check()
    return piece
  end, name)
  if not compiled then
    return nil, catch(why)
  end
  return compiled
end

own.short_strings = strings.switch

return catch, compile
