# The C types of byte_map.py.

cimport cython

from steps.core.buffers cimport copy, is_equal


@cython.final
cdef class ByteMap:
    cdef dict _items
    cdef unsigned char[::1] _keys
    cdef Py_ssize_t _used
    cdef long long[::1] _starts, _lengths, _tags, _values

    cpdef Py_ssize_t get(self, const unsigned char[::1] buffer, Py_ssize_t start, Py_ssize_t stop, Py_ssize_t tag) except -2 nogil
    @cython.locals(is_alike=bint)
    cdef Py_ssize_t _slot(self, const unsigned char[::1] buffer, Py_ssize_t start, Py_ssize_t stop, Py_ssize_t tag) except -1 nogil
