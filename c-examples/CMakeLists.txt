# Install libzepto first: host/capi/install.sh --prefix PREFIX. Then:
# cmake -S c-examples -B build -DCMAKE_PREFIX_PATH=PREFIX && cmake --build build
cmake_minimum_required(VERSION 3.13)
project(zepto_examples LANGUAGES C CXX)

set(CMAKE_C_STANDARD 11)
set(CMAKE_CXX_STANDARD 17)
set(CMAKE_CXX_EXTENSIONS OFF)
add_compile_options(-Wall -Wextra)

find_package(zepto 1 REQUIRED)

foreach(source feed.c watch.c feed.cpp query.cpp strategy.cpp replay.cpp tally.cpp
               warm_start.cpp node.cpp)
  string(REPLACE "." "_" name "${source}")
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE zepto::zepto)
endforeach()

# node.cpp again, linked with the static library.
add_executable(node_static node.cpp)
target_link_libraries(node_static PRIVATE zepto::static)

# A node loads these plugins. They do not link libzepto.
foreach(source discovery_plugin.c discovery_plugin.cpp snapshot_hook.c)
  string(REPLACE "." "_" name "${source}")
  add_library(${name} MODULE ${source})
  target_include_directories(${name} PRIVATE
    $<TARGET_PROPERTY:zepto::zepto,INTERFACE_INCLUDE_DIRECTORIES>)
  set_target_properties(${name} PROPERTIES PREFIX ""
    C_VISIBILITY_PRESET hidden CXX_VISIBILITY_PRESET hidden)
  target_link_options(${name} PRIVATE -Wl,-z,nodelete)
endforeach()
