# The headers have plain comments, which Doxygen ignores. This marks them as documentation.

# The first one is about the file.
1s|^//|/// @file\n///|
1s|^/\*|/** @file\n *|
# A comment on its own line is about the next declaration, unless it is within a function.
s:^( {0,2})//( |$):\1///\2:
# A comment after a field or a constant is about that.
s|^( {0,2}[^ /].*[,;] +)// |\1///< |
