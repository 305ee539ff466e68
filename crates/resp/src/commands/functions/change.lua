-- Changes the hashes of the libraries together, after all checks. The first word is `delete`,
-- `load`, `append`, `replace`, or `flush`, which first deletes all libraries. Each library follows
-- as its name, its text, the number of its functions, and the name and script of each. With ` again`
-- after the first word, a change that was already made succeeds.
local function change(call, words)
  local action, again = string.match(words[1], '(%a+)(.*)')
  local libraries, is_named, is_taken, at = {}, {}, {}, 2
  while at <= #words do
    local name, last = words[at], at + 2 + 2 * words[at + 2]
    local is_there = call('hexists', 'libraries', name) == 1
    if again ~= '' then
      is_there = action == 'delete' or is_there and call('hget', 'libraries', name) ~= words[at + 1]
    end
    if action == 'delete' and not is_there then
      return redis.error_reply('ERR Library not found')
    elseif is_named[name] or action == 'append' and is_there then
      return redis.error_reply('ERR Library ' .. name .. ' already exists')
    elseif action == 'load' and is_there then
      return redis.error_reply('ERR Library \'' .. name .. '\' already exists')
    end
    table.insert(libraries, {name = name, text = words[at + 1], first = at + 3, last = last})
    is_named[name], at = true, last + 1
  end
  for _, library in ipairs(libraries) do
    for at = library.first, library.last, 2 do
      local owner = action ~= 'flush' and call('hget', 'owners', words[at])
      if is_taken[words[at]] or owner and not is_named[owner] then
        return redis.error_reply('ERR Function ' .. words[at] .. ' already exists')
      end
      is_taken[words[at]] = true
    end
  end
  if action == 'flush' then
    call('del', 'libraries', 'functions', 'owners')
  elseif action ~= 'load' then
    local owners = call('hgetall', 'owners')
    for at = 1, #owners, 2 do
      if is_named[owners[at + 1]] then
        call('hdel', 'owners', owners[at])
        call('hdel', 'functions', owners[at])
      end
    end
  end
  for _, library in ipairs(libraries) do
    if action == 'delete' then
      call('hdel', 'libraries', library.name)
    else
      call('hset', 'libraries', library.name, library.text)
    end
    for at = library.first, library.last, 2 do
      call('hset', 'functions', words[at], words[at + 1])
      call('hset', 'owners', words[at], library.name)
    end
  end
  return redis.status_reply('OK')
end
