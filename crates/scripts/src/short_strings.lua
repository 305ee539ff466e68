-- Fast paths for short strings. A call into Rust costs several times as much as one of Lua's own
-- string functions, so those still do the work where their arguments bound it to milliseconds.
-- Everything else, every error included, goes to the metered functions of `strings.rs`.
--
-- They are switched on only after a script has made many calls. A tail call of a Lua function drops
-- the caller's frame, so the error of `return string.find(nil)` loses its line in these wrappers.
local metered = ...
local pairs, pcall, rawget, rawset, select, type = pairs, pcall, rawget, rawset, select, type
local fast, switch = {}, { is_on = false }

local SHORT = 64
local SHORT_RESULT = 4096
local FEW = 8
local MAX_PATTERNS = 256

-- For each pattern, the longest subject that Lua's own matcher may get.
local known, known_count = {}, 0
local longest_subject = metered.longest_subject

local function learn(pattern)
  if type(pattern) ~= "string" or #pattern > SHORT then
    return -1
  elseif known_count == MAX_PATTERNS then
    known, known_count = {}, 0
  end
  known[pattern], known_count = longest_subject(pattern), known_count + 1
  return known[pattern]
end

-- The metered functions are called by their own names, which their errors show.
local own_find, find = string.find, metered.find
function fast.find(subject, pattern, from, is_plain)
  if type(subject) == "string" and #subject <= (known[pattern] or learn(pattern)) and (from == nil or type(from) == "number" and from > -1e9 and from < 1e9) then
    return own_find(subject, pattern, from, is_plain)
  end
  return find(subject, pattern, from, is_plain)
end

local own_match, match = string.match, metered.match
function fast.match(subject, pattern, from)
  if from == nil and type(subject) == "string" and #subject <= (known[pattern] or learn(pattern)) then
    return own_match(subject, pattern)
  end
  return match(subject, pattern, from)
end

local own_gmatch = string.gmatch
function switch.gmatch(subject, pattern)
  return switch.is_on and type(subject) == "string" and #subject <= (known[pattern] or learn(pattern))
    and own_gmatch(subject, pattern)
end

local own_gsub, gsub = string.gsub, metered.gsub
function fast.gsub(subject, pattern, replacement, most)
  if most == nil and type(subject) == "string" and type(replacement) == "string" and #replacement <= SHORT
    and #subject <= (known[pattern] or learn(pattern)) then
    local is_ok, text, count = pcall(own_gsub, subject, pattern, replacement)
    if is_ok then
      return text, count
    end
  end
  return gsub(subject, pattern, replacement, most)
end

-- With few arguments these two are linear in the heap, as `..` is. A long result is made again, and
-- charged.
local own_format, format = string.format, metered.format
function fast.format(...)
  if select("#", ...) <= FEW then
    local is_ok, text = pcall(own_format, ...)
    if is_ok and #text <= SHORT_RESULT then
      return text
    end
  end
  return format(...)
end

local own_concat, concat = table.concat, metered.concat
function fast.concat(list, separator, first, last)
  if first == nil and last == nil and type(list) == "table" and #list <= SHORT then
    local is_ok, text = pcall(own_concat, list, separator)
    if is_ok and #text <= SHORT_RESULT then
      return text
    end
  end
  return concat(list, separator, first, last)
end

local own_upper, upper = string.upper, metered.upper
function fast.upper(text)
  if type(text) == "string" and #text <= SHORT then
    return own_upper(text)
  end
  return upper(text)
end

local own_lower, lower = string.lower, metered.lower
function fast.lower(text)
  if type(text) == "string" and #text <= SHORT then
    return own_lower(text)
  end
  return lower(text)
end

local function replace(library, from, to)
  if type(library) == "table" then
    for name in pairs(fast) do
      if rawget(library, name) == from[name] then
        rawset(library, name, to[name])
      end
    end
  end
end

-- `switch.environment` has the running script's copies of the libraries.
function switch.on()
  switch.is_on, known, known_count = true, {}, 0
  for name, library in pairs({ string = string, table = table }) do
    replace(library, metered, fast)
    replace(rawget(switch.environment, name), metered, fast)
  end
end

function switch.off()
  switch.is_on = false
  replace(string, fast, metered)
  replace(table, fast, metered)
end

return switch
