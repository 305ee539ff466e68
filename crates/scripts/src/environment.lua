-- The global environment of a script. Every run gets its own copies of the libraries, so that no
-- script affects the next one. `own` has the functions and libraries that are written in Rust.
-- `catch` and `compile` are from `metered.lua`, and `protect` is Lua's own xpcall.
local own, catch, compile, protect = ...
local short_strings = own.short_strings
local error, ipairs, pairs, rawset, select, setfenv, setmetatable, tostring, type, unpack =
  error, ipairs, pairs, rawset, select, setfenv, setmetatable, tostring, type, unpack
local seed_random = math.randomseed

-- Work units for each byte that `load` and `loadstring` compile.
local COMPILE_UNITS = 8
local NOTHING = {}

local plain = {}
for _, name in ipairs({
  "_VERSION", "assert", "collectgarbage", "error", "gcinfo", "getmetatable", "ipairs", "next", "pairs", "pcall",
  "rawequal", "rawget", "rawset", "select", "setmetatable", "tonumber", "tostring", "type", "unpack", "xpcall",
}) do
  plain[name] = _G[name]
end

local libraries = {
  string = string, table = table, math = math, coroutine = coroutine,
  redis = own.redis, bit = own.bit, cjson = own.cjson, cmsgpack = own.cmsgpack, struct = own.struct, os = {},
}

-- The line at which the running script failed.
local failed_line
local function locate(failure)
  failed_line, failure = own.locate(failure)
  return failure
end

-- For each library a function that copies it. A table constructor is the fastest way.
local copiers = {}
own.redis.call, own.redis.pcall = false, false
for name, library in pairs(libraries) do
  local fields = {}
  for field in pairs(library) do
    fields[#fields + 1] = field .. " = library." .. field
  end
  copiers[name] = loadstring("local library = ... return function() return {" .. table.concat(fields, ", ") .. "} end")(library)
end

-- Names that are not in `plain` are looked up by `find`.
local find
setmetatable(plain, { __index = function(_, name) return find(name) end })

local guarded = {
  __index = plain,
  __newindex = function(_, name)
    error("Attempt to modify a readonly table: a script has no global variables, so '" .. tostring(name) .. "' must be local", 2)
  end,
  __metatable = false,
}

-- The arguments of redis.register_function as a table, or an error.
local function registration(...)
  local count, first, second = select("#", ...), ...
  if count == 2 then
    if type(first) ~= "string" then
      error("first argument to redis.register_function must be a string", 3)
    elseif type(second) ~= "function" then
      error("second argument to redis.register_function must be a function", 3)
    end
    first = { function_name = first, callback = second }
  elseif count ~= 1 then
    error("wrong number of arguments to redis.register_function", 3)
  elseif type(first) ~= "table" then
    error("calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).", 3)
  end
  local words = {}
  for name, value in pairs(first) do
    if name == "flags" then
      if type(value) ~= "table" then
        error("flags argument to redis.register_function must be a table representing function flags", 3)
      end
      for _, flag in ipairs(value) do
        if not own.is_flag(flag) then
          error("unknown flag given", 3)
        end
      end
    elseif name == "callback" then
      if type(value) ~= "function" then
        error("callback argument given to redis.register_function must be a function", 3)
      end
    elseif name == "function_name" or name == "description" then
      if type(value) ~= "string" then
        error(name .. " argument given to redis.register_function must be a string", 3)
      end
    else
      error("unknown argument given to redis.register_function", 3)
    end
    words[name] = value
  end
  if not words.function_name then
    error("redis.register_function must get a function name argument", 3)
  elseif not words.callback then
    error("redis.register_function must get a callback argument", 3)
  end
  return words
end

-- The state of the running script. It is here, so that a run need not create the closures below.
local environment, call, protected_call, seconds, seed, functions, is_loading

local function of_redis()
  local library = copiers.redis()
  library.call, library.pcall = call, protected_call
  if is_loading then
    library.register_function = function(...)
      if not is_loading then
        error("redis.register_function can only be called on FUNCTION LOAD command", 2)
      end
      local words = registration(...)
      if functions[words.function_name] then
        error("Function already exists in the library", 2)
      end
      functions[words.function_name] = words
      functions[#functions + 1] = words
    end
  end
  return library
end

local function loadstring(text, name)
  if type(text) ~= "string" and type(text) ~= "number" then
    error("bad argument #1 to 'loadstring' (string expected, got " .. type(text) .. ")", 2)
  end
  text = tostring(text)
  local loaded, why = compile(text, name or text, COMPILE_UNITS)
  if loaded then
    setfenv(loaded, environment)
  end
  return loaded, why
end

local function load(next_piece, name)
  if type(next_piece) ~= "function" then
    error("bad argument #1 to 'load' (function expected, got " .. type(next_piece) .. ")", 2)
  end
  local pieces = {}
  while true do
    local is_ok, piece = plain.pcall(next_piece)
    if not is_ok then
      return nil, piece
    elseif piece == nil or piece == "" then
      break
    end
    pieces[#pieces + 1] = piece
  end
  return loadstring(libraries.table.concat(pieces), name or "=(load)")
end

function find(name)
  local value
  if name == "redis" or name == "server" then
    value = of_redis()
  elseif name == "loadstring" then
    value = loadstring
  elseif name == "load" then
    value = load
  elseif libraries[name] then
    value = copiers[name]()
    if name == "math" then
      seed_random(seed)
    elseif name == "os" then
      value.clock = function() return seconds end
    end
  else
    -- Level 2 is the tail call from the metamethod.
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 3)
  end
  rawset(environment, name, value)
  return value
end

-- Runs a compiled script. Returns whether it succeeded, its result or error, and the error's line.
-- `called` is set if the source is a library, and names the function to call. If it is empty, the
-- result is the library's declarations.
local function run(body, keys, arguments, called, ...)
  call, protected_call, seconds, seed = ...
  -- With a third field, the table has room for a fourth, which is usually `redis`.
  environment = called and {} or { KEYS = keys, ARGV = arguments, _G = false }
  environment._G = environment
  functions, is_loading = called and {}, called ~= nil
  failed_line, short_strings.environment = nil, environment
  if short_strings.is_on then
    short_strings.off()
  end

  setmetatable(environment, guarded)
  setfenv(body, environment)
  local is_ok, result = protect(body, locate)
  if is_ok and called == "" then
    result = {}
    for at, words in ipairs(functions) do
      result[at] = { words.function_name, words.description or "", words.description ~= nil, unpack(words.flags or {}) }
    end
  elseif is_ok and called then
    is_loading = false
    own.loaded()
    is_ok, result = protect(function() return functions[called].callback(keys, arguments) end, locate)
  end
  -- Neither the cached script nor this file may keep the run's values alive.
  environment, call, protected_call, functions, short_strings.environment = nil, nil, nil, nil, nil
  setfenv(body, NOTHING)
  if not is_ok then
    return false, catch(result), failed_line
  end
  return true, result
end

return run
