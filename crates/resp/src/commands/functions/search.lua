-- Returns the script of the function ARGV[1], in any case, as it would be after some changes. Each
-- change follows as the number of its words, and the words. Nothing is written.
local STORED = true
local copy = {libraries = {}, functions = {}, owners = {}}
local owners = redis.call('hgetall', 'owners')
for at = 1, #owners, 2 do
  local name, library = owners[at], owners[at + 1]
  copy.libraries[library], copy.functions[name], copy.owners[name] = STORED, STORED, library
end

local function call_on_copy(command, key, field, value)
  if command == 'hexists' then
    return copy[key][field] and 1 or 0
  elseif command == 'hget' then
    return copy[key][field]
  elseif command == 'hgetall' then
    local all = {}
    for name, each in pairs(copy[key]) do
      table.insert(all, name)
      table.insert(all, each)
    end
    return all
  elseif command == 'del' then
    copy = {libraries = {}, functions = {}, owners = {}}
  else -- hset or hdel
    copy[key][field] = value
  end
end

local at = 2
while at <= #ARGV do
  local words = {}
  for word = 1, tonumber(ARGV[at]) do
    words[word] = ARGV[at + word]
  end
  change(call_on_copy, words)
  at = at + 1 + #words
end

local wanted, lower = ARGV[1], string.lower(ARGV[1])
for name, script in pairs(copy.functions) do
  if name == wanted or not copy.functions[wanted] and string.lower(name) == lower then
    return script == STORED and redis.call('hget', 'functions', name) or script
  end
end
