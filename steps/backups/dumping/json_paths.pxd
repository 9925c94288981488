# The C types of json_paths.py.

cimport cython

from steps.core.buffers cimport find, is_equal
from steps.core.byte_map cimport ByteMap

cdef int _MOST_NODES, _NOT_JSON, _IN_OBJECT
cdef const unsigned char[::1] _BINARY


@cython.final
cdef class PathFinder:
    cdef readonly list paths
    cdef readonly bint has_long_double
    cdef list _nodes
    cdef ByteMap _children
    cdef const unsigned char[::1] _text
    cdef unsigned char[::1] _is_marked
    cdef long long[::1] _roots, _parents, _indexes
    cdef Py_ssize_t _longest_double, _node_count, _node, _column, _level

    @cython.locals(at=Py_ssize_t)
    cpdef bint scan(self, lines) except -1
    cdef int _start_field(self, Py_ssize_t column) except -1 nogil
    cdef Py_ssize_t _read_token(self, Py_ssize_t at) except -1 nogil
    cdef int _follow_structure(self, unsigned char byte) except -1 nogil
    @cython.locals(has_code=bint)
    cdef Py_ssize_t _read_string(self, Py_ssize_t start) except -1 nogil
    @cython.locals(has_length_of_time=bint)
    cdef bint _may_be_typed(self, Py_ssize_t at, Py_ssize_t length) except -1 nogil
    @cython.locals(has_point=bint, has_exponent=bint)
    cdef Py_ssize_t _read_number(self, Py_ssize_t start) except -1 nogil
    cdef int _enter(self, Py_ssize_t start, Py_ssize_t stop) except -1 nogil
    cdef int _add_node(self, Py_ssize_t start, Py_ssize_t stop, Py_ssize_t tag) except -1 with gil
    cdef int _mark(self) except -1 nogil
    cdef int _add_path(self) except -1 with gil


cdef bint _starts_number(unsigned char byte) noexcept nogil
