// The installed declarations, as CommonJS uses them. This file is compiled, not run.
import quartet = require('quartet-client');

new quartet.Session().token satisfies string | undefined;
